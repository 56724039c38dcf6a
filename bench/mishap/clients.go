package main

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

// client is a producer with its library's defaults, apart from what its name says.
type client struct {
	name       string // also of its topic
	acks       int
	idempotent bool
	// backoff returns how much later than necessary it may try again after an outage.
	backoff func(outage time.Duration) time.Duration
	// open starts the producer, which lives as long as this process.
	open func(target) (sender, error)
}

const acksAll = -1

// target is where a producer writes. It calls answered once for each record.
type target struct {
	python    string
	bootstrap []string
	topic     string
	answered  func(value string, acknowledged bool)
}

type sender func(partition int32, value string)

var (
	franzDefaults  = &client{"franz-go", acksAll, true, always(5 * time.Second), openFranz} // MetadataMinAge
	saramaDefaults = &client{"sarama", 1, false, always(10 * time.Second), openSarama}      // its circuit breaker

	librdkafkaDefaults   = &client{"librdkafka", acksAll, false, doubling, openLibrdkafka()}
	librdkafkaIdempotent = &client{"librdkafka-idempotent", acksAll, true, doubling, openLibrdkafka("enable.idempotence=true")}
	librdkafkaAcks1      = &client{"librdkafka-acks1", 1, false, doubling, openLibrdkafka("acks=1")}
	librdkafkaAcks0      = &client{"librdkafka-acks0", 0, false, doubling, openLibrdkafka("acks=0")}
)

func always(d time.Duration) func(time.Duration) time.Duration {
	return func(time.Duration) time.Duration { return d }
}

// doubling is librdkafka's backoff, up to reconnect.backoff.max.ms. It looks for leaders once a second.
func doubling(outage time.Duration) time.Duration { return min(outage, 10*time.Second) + time.Second }

func openFranz(t target) (sender, error) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(t.bootstrap...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return func(partition int32, value string) {
		record := &kgo.Record{Topic: t.topic, Partition: partition, Value: []byte(value)}
		producer.Produce(context.Background(), record, func(_ *kgo.Record, err error) { t.answered(value, err == nil) })
	}, err
}

func openSarama(t target) (sender, error) {
	config := sarama.NewConfig()
	config.Producer.Partitioner, config.Producer.Return.Successes = sarama.NewManualPartitioner, true
	producer, err := sarama.NewAsyncProducer(t.bootstrap, config)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			select {
			case message := <-producer.Successes():
				t.answered(message.Metadata.(string), true)
			case failure := <-producer.Errors():
				if value, ours := failure.Msg.Metadata.(string); ours {
					t.answered(value, false)
				}
			}
		}
	}()
	return func(partition int32, value string) {
		producer.Input() <- &sarama.ProducerMessage{Topic: t.topic, Partition: partition, Value: sarama.StringEncoder(value), Metadata: value}
	}, nil
}

//go:embed librdkafka.py
var librdkafkaScript string

func openLibrdkafka(settings ...string) func(target) (sender, error) {
	return func(t target) (sender, error) {
		arguments := []string{"-c", librdkafkaScript, t.topic, "bootstrap.servers=" + strings.Join(t.bootstrap, ",")}
		script := exec.Command(t.python, append(arguments, settings...)...)
		script.Stderr = os.Stderr
		input, err := script.StdinPipe()
		if err != nil {
			return nil, err
		}
		output, err := script.StdoutPipe()
		if err != nil {
			return nil, err
		}
		go func() {
			for lines := bufio.NewScanner(output); lines.Scan(); {
				value, delivered, _ := strings.Cut(lines.Text(), " ")
				t.answered(value, delivered == "True")
			}
		}()
		return func(partition int32, value string) { fmt.Fprintln(input, partition, value) }, script.Start()
	}
}

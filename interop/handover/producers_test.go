package handover

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
)

// producer has the defaults of its library, apart from acks and idempotence. Its values begin with its name.
type producer struct {
	name string
	send func(topic, value string)

	mu    sync.Mutex
	sent  int
	fates map[string]error // by value; nil: acknowledged
}

func (p *producer) settle(value string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fates[value] = err
}

func (p *producer) counts() (sent, settled int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent, len(p.fates)
}

// write sends a record to each topic, about once in four milliseconds.
func (p *producer) write(stop <-chan struct{}) {
	pace := time.NewTicker(4 * time.Millisecond)
	defer pace.Stop()
	for {
		select {
		case <-stop:
			return
		case <-pace.C:
		}
		for _, topic := range topics {
			p.mu.Lock()
			p.sent++
			value := fmt.Sprintf("%s:%d", p.name, p.sent)
			p.mu.Unlock()
			p.send(topic, value)
		}
	}
}

func startProducers(t *testing.T, servers []string) (all []*producer) {
	python := foreign.Python(t, "confluent-kafka==2.16.1")
	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka39, "testdata/LineProducer.java"))
	for _, acks := range []int{-1, 1} {
		named := func(library string) *producer {
			p := &producer{name: fmt.Sprintf("%s,acks=%d", library, acks), fates: map[string]error{}}
			all = append(all, p)
			return p
		}
		settings := []string{"bootstrap.servers=" + strings.Join(servers, ","), fmt.Sprint("acks=", acks), "enable.idempotence=false"}
		named("java").start(t, foreign.Java(t.Context(), t, foreign.Kafka39, "LineProducer", settings...))
		named("librdkafka").start(t, exec.CommandContext(t.Context(), python, append([]string{"testdata/producer.py"}, settings...)...))
		named("franz-go").startFranz(t, servers, acks)
		named("sarama").startSarama(t, servers, acks)
	}
	return all
}

// start runs a program of testdata until the test ends.
func (p *producer) start(t *testing.T, command *exec.Cmd) {
	command.Stderr = os.Stderr
	input, err := command.StdinPipe()
	must.NoError(t, err)
	output, err := command.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, command.Start())
	t.Cleanup(func() { _ = command.Wait() }) // the test's context has killed it
	go func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if value, failure, _ := strings.Cut(lines.Text(), " "); failure == "" {
				p.settle(value, nil)
			} else {
				p.settle(value, errors.New(failure))
			}
		}
	}()
	p.send = func(topic, value string) { _, _ = fmt.Fprintln(input, topic, value) } // if it has ended, acknowledgements are missing
}

func (p *producer) startFranz(t *testing.T, servers []string, acks int) {
	required := map[int]kgo.Acks{-1: kgo.AllISRAcks(), 1: kgo.LeaderAck()}[acks]
	client := harness.Client(t, kgo.SeedBrokers(servers...), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(required))
	p.send = func(topic, value string) {
		client.Produce(t.Context(), &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)}, func(_ *kgo.Record, err error) {
			p.settle(value, err)
		})
	}
}

func (p *producer) startSarama(t *testing.T, servers []string, acks int) {
	config := sarama.NewConfig()
	config.Producer.RequiredAcks = sarama.RequiredAcks(acks)
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 1000 // three do not outlast the restart of a single replica
	client, err := sarama.NewAsyncProducer(servers, config)
	must.NoError(t, err)
	go func() {
		for message := range client.Successes() {
			p.settle(message.Metadata.(string), nil)
		}
	}()
	go func() {
		for failure := range client.Errors() {
			p.settle(failure.Msg.Metadata.(string), failure.Err)
		}
	}()
	p.send = func(topic, value string) {
		client.Input() <- &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(value), Value: sarama.StringEncoder(value), Metadata: value}
	}
}

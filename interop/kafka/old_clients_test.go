package kafka

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// Until Kafka 0.10, clients write and read message formats 0 and 1. In these tests, clients of each
// old version and a new one write to the same topic, and each of them reads all of it.

// TestOldSarama uses the versions of Kafka in sarama's own tests. Sarama speaks 0.8.2 or another old
// one unless it is told otherwise.
func TestOldSarama(t *testing.T) {
	longtest.Require(t)
	versions := sarama.SupportedVersions[:1+slices.Index(sarama.SupportedVersions, sarama.V1_0_0_0)]
	t.Run("codecs", func(t *testing.T) {
		oldSarama(t, versions, sarama.CompressionNone, sarama.CompressionGZIP, sarama.CompressionSnappy)
	})
	t.Run("lz4", func(t *testing.T) { // sarama does not know how it was before 0.10
		oldSarama(t, versions[slices.Index(versions, sarama.V0_10_0_0):], sarama.CompressionLZ4)
	})
}

func oldSarama(t *testing.T, versions []sarama.KafkaVersion, codecs ...sarama.CompressionCodec) {
	topic := topicName(t)
	want := writeWithHeaders(t, topic)
	for _, version := range versions {
		want = append(want, saramaWrite(t, topic, version, codecs...)...)
	}
	count := bytes.Count(want, []byte("\n"))
	sameLines(t, consumeLines(t, seeds()[0], topic, count), want)
	for _, version := range versions {
		t.Run(version.String(), func(t *testing.T) { sameLines(t, saramaRead(t, topic, version, count), want) })
	}
}

// writeWithHeaders creates a topic and writes records that old formats cannot represent entirely.
func writeWithHeaders(t *testing.T, topic string) (written []byte) {
	t.Helper()
	client := harness.Client(t, kgo.SeedBrokers(seeds()...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	defer client.Close()
	harness.CreateTopics(t, kadm.NewClient(client), 1, 3, nil, topic)
	written = lines("new client, line", 100)
	for line := range bytes.Lines(written) {
		record := &kgo.Record{Value: bytes.TrimRight(line, "\n"), Headers: []kgo.RecordHeader{{Key: "header"}}}
		harness.Produce(t, client, record)
	}
	return written
}

func TestOldKcat(t *testing.T) {
	kcat, topic := foreign.Kcat(t), topicName(t)
	run := func(version string, input []byte, args ...string) []byte {
		t.Helper()
		args = append([]string{"-b", bootstrap(), "-q", "-t", topic, "-X", "api.version.request=false", "-X", "broker.version.fallback=" + version}, args...)
		return []byte(pipe(t, exec.CommandContext(harness.Limited(t), kcat, args...), input))
	}
	want := writeWithHeaders(t, topic)
	versions := []string{"0.8.2.2", "0.9.0.1", "0.10.0.1", "0.10.2.2"}
	for _, version := range versions {
		for _, codec := range []string{"none", "gzip", "snappy", "lz4"} {
			text := lines(version+" with "+codec, 100)
			run(version, text, "-P", "-z", codec, "-X", "acks=all")
			want = append(want, text...)
		}
	}
	sameLines(t, consumeLines(t, seeds()[0], topic, bytes.Count(want, []byte("\n"))), want)
	for _, version := range versions {
		sameLines(t, run(version, nil, "-C", "-e", "-o", "beginning"), want)
	}
}

func TestOldKafkaPython(t *testing.T) {
	script(t, "", foreign.Python(t, "kafka-python==3.0.12"), "kafka_python_old_client.py")
}

func saramaWrite(t *testing.T, topic string, version sarama.KafkaVersion, codecs ...sarama.CompressionCodec) (written []byte) {
	t.Helper()
	for _, codec := range codecs {
		config := sarama.NewConfig()
		config.Version, config.Producer.Compression = version, codec
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Return.Successes = true
		producer, err := sarama.NewSyncProducer(seeds(), config)
		must.NoError(t, err)
		var messages []*sarama.ProducerMessage
		text := lines(fmt.Sprintf("%s, %s, line", version, codec), 20)
		for line := range bytes.Lines(text) {
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(bytes.TrimRight(line, "\n"))})
		}
		if err := errors.Join(producer.SendMessages(messages), producer.Close()); err != nil {
			t.Fatalf("version %s, %s: %v", version, codec, err)
		}
		written = append(written, text...)
	}
	return written
}

func saramaRead(t *testing.T, topic string, version sarama.KafkaVersion, count int) []byte {
	t.Helper()
	config := sarama.NewConfig()
	config.Version = version
	config.Consumer.Return.Errors = true
	consumer, err := sarama.NewConsumer(seeds(), config)
	must.NoError(t, err)
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	must.NoError(t, err)
	defer partition.Close()
	var text bytes.Buffer
	for read := range count {
		select {
		case message := <-partition.Messages():
			text.Write(message.Value)
			text.WriteByte('\n')
		case err := <-partition.Errors():
			t.Fatal(err)
		case <-time.After(harness.MaxWait):
			t.Fatalf("read %d of %d records", read, count)
		}
	}
	return text.Bytes()
}

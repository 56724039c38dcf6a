package kafka

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
)

// produceLines writes each line as a record, acks=all.
func produceLines(t *testing.T, addr, topic string, text []byte) {
	t.Helper()
	client := harness.Client(t, kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation())
	defer client.Close()
	var records []*kgo.Record
	for line := range bytes.Lines(text) {
		records = append(records, &kgo.Record{Value: bytes.TrimRight(line, "\n")})
	}
	harness.Produce(t, client, records...)
}

// consumeLines reads count records from the beginning, as lines.
func consumeLines(t *testing.T, addr, topic string, count int) []byte {
	t.Helper()
	client := harness.Client(t, kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	var text []byte
	for _, record := range harness.Consume(t, client, count) {
		text = append(append(text, record.Value...), '\n')
	}
	return text
}

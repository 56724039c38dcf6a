package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Retention and the cleaner work on these topics while brokers are killed.
var upkeepTopics = map[string]map[string]*string{
	"expiring": {"retention.ms": new("5000"), "segment.ms": new("1000")},
	"table":    {"cleanup.policy": new("compact"), "segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0")},
}

// upkeepValue is what a round writes to each of them, always with the same key.
func upkeepValue(round int) []byte { return fmt.Appendf(nil, "<value of round %d>", round) }

func (c *cluster) createUpkeepTopics(ctx context.Context) error {
	for topic, settings := range upkeepTopics {
		_, err := c.Load.Admin().CreateTopic(ctx, 1, 3, settings, topic)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	return nil
}

// feedUpkeep writes the value of a round.
func (c *cluster) feedUpkeep(ctx context.Context, round int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	var records []*kgo.Record
	for topic := range upkeepTopics {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte("key"), Value: upkeepValue(round)})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// checkUpkeep proves that retention and the cleaner have run on every broker: only the values of the last two rounds
// may be in its files. The table must have the last one.
func (c *cluster) checkUpkeep(rounds int) error {
	for _, broker := range c.Brokers {
		for topic := range upkeepTopics {
			stored, err := broker.Records(topic, 0)
			if err != nil {
				return err
			}
			for round := range rounds - 2 {
				if bytes.Contains(stored, upkeepValue(round)) {
					return fmt.Errorf("%s still has the value of round %d in %s", broker.Name, round, topic)
				}
			}
			if topic == "table" && !bytes.Contains(stored, upkeepValue(rounds-1)) {
				return fmt.Errorf("%s lacks the last value of %s", broker.Name, topic)
			}
		}
	}
	return nil
}

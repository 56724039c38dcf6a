package standby

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

// client plays a role in this process.
type client struct {
	*audience
	name, role string
}

func (a *audience) startGo(library string, play func(*client) error, roles ...string) {
	for _, role := range roles {
		c := &client{a, library + "-" + role, role}
		c.say("started")
		a.running.Go(func() {
			if err := play(c); err != nil && a.ctx.Err() == nil {
				c.say("dead", err)
			}
		})
	}
}

func (c *client) say(kind string, details ...any) {
	c.hear(c.name, kind, strings.TrimSuffix(fmt.Sprintln(details...), "\n"))
}

func (c *client) conclude(success, value string, err error) {
	if err != nil {
		c.say("failed", value, err)
	} else {
		c.say(success, value)
	}
}

func (c *client) await(phase int32) {
	for c.phase.Load() < phase && fleet.Sleep(c.ctx, 50*time.Millisecond) == nil {
	}
}

func (c *client) values(yield func(number int32, value string) bool) {
	for number := int32(0); c.phase.Load() < ending && c.ctx.Err() == nil; number++ {
		value := fmt.Sprint(c.name, ".", number)
		if c.phase.Load() == cut {
			value += ".cut"
		}
		if !yield(number, value) {
			return
		}
	}
}

// reading takes a record, and reports whether the consumer should leave.
type reading func(value []byte, partition int32) (leave bool)

// consume plays the roles running and restarted.
func (c *client) consume(run func(reading) error) error {
	leaves, seen := c.role == "restarted", map[int32]bool{}
	read := func(value []byte, partition int32) bool {
		if c.say("read", fmt.Sprintf("%s/%d", value, partition)); strings.HasSuffix(string(value), ".cut") {
			seen[partition] = true
		}
		return leaves && len(seen) == partitions
	}
	if err := run(read); err != nil || c.ctx.Err() != nil {
		return err
	}
	c.say("left")
	c.await(moved)
	leaves = false
	return run(read)
}

func playFranz(c *client) error {
	switch c.role {
	case "idempotent":
		return c.withFranz(c.franzIdempotent)
	case "transactional":
		return c.franzTransactional()
	case "held":
		return c.withFranz(c.franzHeld, kgo.TransactionalID(c.name), kgo.TransactionTimeout(15*time.Minute))
	}
	return c.consume(func(read reading) error {
		return c.withFranz(func(consumer *kgo.Client) error { return c.franzConsume(consumer, read) }, kgo.ConsumerGroup(c.name),
			kgo.ConsumeTopics("plain", "atomic"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())
	})
}

func (c *client) newFranz(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(c.servers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithContext(c.ctx))...)
}

func (c *client) withFranz(use func(*kgo.Client) error, options ...kgo.Opt) error {
	franz, err := c.newFranz(options...)
	if err != nil {
		return err
	}
	defer franz.CloseAllowingRebalance()
	return use(franz)
}

func (c *client) franzIdempotent(producer *kgo.Client) error {
	for number, value := range c.values {
		record := &kgo.Record{Topic: "plain", Partition: number % partitions, Key: []byte(c.name), Value: []byte(value)}
		producer.Produce(c.ctx, record, func(_ *kgo.Record, err error) { c.conclude("acked", value, err) })
		time.Sleep(200 * time.Millisecond)
	}
	defer c.say("done")
	return producer.Flush(c.ctx)
}

func (c *client) write(producer *kgo.Client, topic, value string, partitions ...int32) error {
	var records []*kgo.Record
	for _, partition := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	defer context.AfterFunc(c.ctx, producer.Close)() // records in flight do not end with their context
	return producer.ProduceSync(c.ctx, records...).FirstErr()
}

func (c *client) franzTransactional() (err error) {
	var producer *kgo.Client
	for number, value := range c.values {
		if producer == nil {
			if producer, err = c.newFranz(kgo.TransactionalID(c.name)); err != nil {
				return err
			}
		}
		end, success := kgo.TryCommit, "acked"
		if number%4 == 3 {
			end, success = kgo.TryAbort, "aborted"
		}
		if err = producer.BeginTransaction(); err == nil {
			err = c.write(producer, "atomic", value, 0, 1, 2)
		}
		if time.Sleep(500 * time.Millisecond); err == nil {
			err = producer.EndTransaction(c.ctx, end)
		}
		if c.conclude(success, value, err); err != nil {
			producer.Close()
			producer = nil
		}
	}
	if producer != nil {
		producer.Close()
	}
	c.say("done")
	return nil
}

func (c *client) franzHeld(producer *kgo.Client) error {
	if err := errors.Join(producer.BeginTransaction(), c.write(producer, "held", c.name, 0)); err != nil {
		return err
	}
	c.say("begun")
	c.await(cut)
	if err := c.write(producer, "held", c.name, 1, 2); err != nil {
		return err
	}
	c.say("written")
	c.await(moved)
	c.conclude("acked", c.name, producer.EndTransaction(c.ctx, kgo.TryCommit))
	c.say("done")
	return nil
}

// franzConsume repeats a commit while no broker answers, as the other libraries do. After a refused connection, franz-go
// joins its group again, and reads from the last commit.
func (c *client) franzConsume(consumer *kgo.Client, read reading) error {
	for leave := false; !leave && c.ctx.Err() == nil; consumer.AllowRebalance() {
		time.Sleep(400 * time.Millisecond) // fewer commits
		fetches := consumer.PollFetches(c.ctx)
		fetches.EachError(func(_ string, _ int32, err error) { c.say("warned", err) })
		fetches.EachRecord(func(r *kgo.Record) { leave = read(r.Value, r.Partition) })
		_ = fleet.Poll(c.ctx, 100*time.Millisecond, func() error {
			err := consumer.CommitRecords(c.ctx, fetches.Records()...)
			if refusal, answered := errors.AsType[*kerr.Error](err); answered && !refusal.Retriable {
				c.say("warned", err)
				return nil
			}
			return err
		})
	}
	return nil
}

// sarama and kafka-go read only the topic without transactions, and otherwise have their defaults.

func playSarama(c *client) error {
	return c.consume(func(read reading) error {
		config := sarama.NewConfig()
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
		group, err := sarama.NewConsumerGroup(c.servers, c.name, config)
		if err != nil {
			return err
		}
		defer group.Close()
		ctx, leave := context.WithCancel(c.ctx)
		defer leave()
		handler := saramaHandler{make(chan struct{}, 1), read, leave}
		for ctx.Err() == nil {
			if err := group.Consume(ctx, []string{"plain"}, handler); err != nil && fleet.Sleep(ctx, 200*time.Millisecond) == nil {
				c.say("warned", err)
			}
		}
		return nil
	})
}

type saramaHandler struct {
	turn  chan struct{} // each partition has a goroutine
	read  reading
	leave func()
}

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		h.turn <- struct{}{}
		if session.MarkMessage(message, ""); h.read(message.Value, message.Partition) {
			h.leave()
		}
		<-h.turn
	}
	return nil
}

func playKafkaGo(c *client) error {
	return c.consume(func(read reading) error {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: c.servers, GroupID: c.name, Topic: "plain", MaxWait: time.Second})
		defer reader.Close()
		for leave := false; !leave && c.ctx.Err() == nil; {
			message, err := reader.FetchMessage(c.ctx)
			if err == nil {
				leave = read(message.Value, int32(message.Partition))
				err = reader.CommitMessages(c.ctx, message)
			}
			if err != nil {
				c.say("warned", err)
			}
		}
		return nil
	})
}

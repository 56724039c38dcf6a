package txn

import (
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/txn/lifecycle"
)

// Topic is the internal topic that holds transactional ids.
const Topic = cluster.TransactionsTopic

// Config configures a Coordinator.
type Config struct {
	SweepTime func(time.Time) time.Time // that of host.Config

	Log host.Log
	// Partitions returns the partition count of Topic: 0 if there is no topic, -1 while it is unknown.
	Partitions func() int32

	MaxTimeout         time.Duration // transaction.max.timeout.ms
	Expiration         time.Duration // transactional.id.expiration.ms
	ExpirationInterval time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	LoadBufferBytes    int           // transaction.state.log.load.buffer.size
	WriteTimeout       time.Duration
	MessageMaxBytes    int32

	Markers *MarkerWriter
	Logger  *slog.Logger
	Runner  background.Runner // nil: goroutines
}

// Coordinator is the transaction coordinator of one broker. Its methods may be called from any
// goroutine. The callbacks that they take run exactly once, on any goroutine, without a lock held.
type Coordinator struct {
	*host.Host[*lifecycle.Transaction]
	maxTimeout time.Duration
}

// New starts a coordinator without partitions.
func New(config Config) *Coordinator {
	c := &Coordinator{maxTimeout: config.MaxTimeout}
	c.Host = host.New(config.host(c))
	return c
}

func (config *Config) host(c *Coordinator) host.Config[*lifecycle.Transaction] {
	settings := &lifecycle.Settings{
		Expiration: config.Expiration,
		Markers:    func(m any) { config.Markers.write(c, m.(lifecycle.Markers)) },
	}
	return host.Config[*lifecycle.Transaction]{
		Name: "transaction coordinator", Topic: Topic, Log: config.Log, Partitions: config.Partitions,
		New:      func(id string, now time.Time) *lifecycle.Transaction { return lifecycle.New(id, settings, now) },
		NewImage: func() host.Image[*lifecycle.Transaction] { return &image{settings, map[string]loadedID{}} },
		Sweep:    (*lifecycle.Transaction).Expire, SweepInterval: config.ExpirationInterval, SweepTime: config.SweepTime,
		Acks: -1, WriteTimeout: config.WriteTimeout, LoadBufferBytes: config.LoadBufferBytes, MessageMaxBytes: config.MessageMaxBytes,
		Logger: config.Logger, Runner: config.Runner,
	}
}

// NewProducerID calls its argument with a producer id, possibly later.
type NewProducerID func(func(id int64, err error))

// InitProducerID handles InitProducerId with a transactional id.
func (c *Coordinator) InitProducerID(id string, timeout time.Duration, known lifecycle.Producer, newID NewProducerID, done func(lifecycle.Producer, error)) {
	if id == "" {
		done(lifecycle.Producer{}, kerr.InvalidRequest)
		return
	}
	if timeout <= 0 || timeout > c.maxTimeout {
		done(lifecycle.Producer{}, kerr.InvalidTransactionTimeout)
		return
	}
	c.assign(newID, done, func(newID int64, token statemachine.Token) *kerr.Error {
		r := &lifecycle.InitRequest{Token: token, Timeout: timeout, Known: known, NewProducerID: newID}
		return c.DoNew(id, func(t *lifecycle.Transaction, _ bool, now time.Time, out *statemachine.Effects) { t.Init(now, r, out) })
	})
}

// assign runs an event that returns a producer. If the event needs a new producer id, it runs again
// with one.
func (c *Coordinator) assign(newID NewProducerID, done func(lifecycle.Producer, error), event func(newID int64, token statemachine.Token) *kerr.Error) {
	var try func(int64)
	token := statemachine.AnswerTo(func(result lifecycle.Result) {
		switch {
		case result.Err != nil:
			done(lifecycle.Producer{}, result.Err)
		case result.NeedsProducerID:
			newID(func(id int64, err error) {
				if err != nil {
					done(lifecycle.Producer{}, err)
					return
				}
				try(id)
			})
		default:
			done(result.Producer, nil)
		}
	})
	try = func(id int64) {
		if code := event(id, token); code != nil {
			done(lifecycle.Producer{}, code)
		}
	}
	try(lifecycle.NoProducer)
}

// AddPartitions handles AddPartitionsToTxn and AddOffsetsToTxn for one id.
func (c *Coordinator) AddPartitions(id string, p lifecycle.Producer, partitions []cluster.TopicPartition, done func(*kerr.Error)) {
	if id == "" {
		done(kerr.InvalidRequest)
		return
	}
	token := statemachine.AnswerTo(done)
	code := c.Do(id, func(t *lifecycle.Transaction, found bool, now time.Time, out *statemachine.Effects) {
		if !found {
			out.Reply(token, kerr.InvalidProducerIDMapping)
			return
		}
		t.Add(now, token, p, partitions, out)
	})
	if code != nil {
		done(code)
	}
}

// End handles EndTxn. With renew, done gets the producer of the next transaction.
func (c *Coordinator) End(id string, p lifecycle.Producer, commit, renew bool, newID NewProducerID, done func(lifecycle.Producer, error)) {
	if id == "" {
		done(lifecycle.Producer{}, kerr.InvalidRequest)
		return
	}
	c.assign(newID, done, func(newID int64, token statemachine.Token) *kerr.Error {
		r := &lifecycle.EndRequest{Token: token, Producer: p, Commit: commit, Renew: renew, NewProducerID: newID}
		return c.Do(id, func(t *lifecycle.Transaction, found bool, now time.Time, out *statemachine.Effects) {
			if !found {
				out.Reply(token, lifecycle.Result{Err: kerr.InvalidProducerIDMapping})
				return
			}
			t.End(now, r, out)
		})
	})
}

// TimeOut aborts the open transaction of an id, as if its timeout had passed.
func (c *Coordinator) TimeOut(id string, done func(*kerr.Error)) {
	token := statemachine.AnswerTo(done)
	code := c.Do(id, func(t *lifecycle.Transaction, found bool, now time.Time, out *statemachine.Effects) {
		if !found {
			out.Reply(token, kerr.InvalidProducerIDMapping)
			return
		}
		t.TimeOut(now, token, out)
	})
	if code != nil {
		done(code)
	}
}

// Verify checks that partitions belong to an open transaction. It returns an error, or nil, for
// each.
func (c *Coordinator) Verify(id string, p lifecycle.Producer, partitions []cluster.TopicPartition) []*kerr.Error {
	errs := slices.Repeat([]*kerr.Error{kerr.InvalidProducerIDMapping}, len(partitions))
	code := c.Do(id, func(t *lifecycle.Transaction, found bool, _ time.Time, _ *statemachine.Effects) {
		if found {
			errs = t.Verify(p, partitions)
		}
	})
	if code != nil {
		return slices.Repeat([]*kerr.Error{code}, len(partitions))
	}
	return errs
}

// Listed is a transactional id with its latest transaction.
type Listed struct {
	ID string
	lifecycle.Metadata
}

// Describe returns one id; found is false if there is none.
func (c *Coordinator) Describe(id string) (metadata lifecycle.Metadata, found bool, code *kerr.Error) {
	code = c.Do(id, func(t *lifecycle.Transaction, exists bool, _ time.Time, _ *statemachine.Effects) {
		if found = exists; found {
			metadata = t.Metadata
		}
	})
	return metadata, found, code
}

// List returns all ids of the partitions that this broker leads. The error reports that some
// partitions are still loading.
func (c *Coordinator) List() (list []Listed, code *kerr.Error) {
	code = c.View(func(t *lifecycle.Transaction) { list = append(list, Listed{t.ID(), t.Metadata}) })
	return list, code
}

// image is the content of a partition of __transaction_state while it is replayed.
type image struct {
	settings *lifecycle.Settings
	ids      map[string]loadedID
}

type loadedID struct {
	lifecycle.Metadata
	outdated bool // a later record may be lost
}

// Replay applies the next record.
func (i *image) Replay(_ record.Batch, r *record.Record) error {
	id, known, err := lifecycle.DecodeKey(r.Key)
	if err != nil || !known {
		return err
	}
	if r.Value == nil {
		delete(i.ids, id)
		return nil
	}
	metadata, err := lifecycle.DecodeValue(r.Value)
	if err != nil {
		if known, found := i.ids[id]; found {
			i.ids[id] = loadedID{Metadata: known.Metadata, outdated: true}
		}
		return fmt.Errorf("transactional id %s: %w", id, err)
	}
	i.ids[id] = loadedID{Metadata: metadata}
	return nil
}

// Lost marks all ids: each may have had a record there.
func (i *image) Lost() {
	for id, known := range i.ids {
		i.ids[id] = loadedID{Metadata: known.Metadata, outdated: true}
	}
}

// EndTransaction does nothing: the topic's own records are not part of transactions.
func (i *image) EndTransaction(int64, bool) {}

// Finish does nothing: Replay has decoded everything.
func (i *image) Finish() error { return nil }

// Machines returns the state machines of the transactional ids.
func (i *image) Machines(now time.Time) iter.Seq[*lifecycle.Transaction] {
	return func(yield func(*lifecycle.Transaction) bool) {
		for _, id := range slices.Sorted(maps.Keys(i.ids)) {
			restored := lifecycle.Restore(id, i.settings, i.ids[id].Metadata, now)
			if i.ids[id].outdated {
				restored.Distrust()
			}
			if !yield(restored) {
				return
			}
		}
	}
}

func (i *image) String() string { return fmt.Sprintf("%d transactional ids", len(i.ids)) }

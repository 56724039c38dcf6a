// Package statemachine has the common types of Kafka's coordinators. A consumer group and a
// transactional id are state machines whose state is stored in an internal topic. An event and the
// time are arguments; replies and records to write are returned in an Effects. The package has no
// clock, goroutine, input or output. Package host runs the machines.
package statemachine

import (
	"time"

	"understudy/internal/streaming/record"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Machine is one state machine. Its host calls it from one goroutine at a time.
type Machine interface {
	// ID is the record key by which the machine is found, and which decides its partition.
	ID() string
	// Wake returns the time of the next Tick; zero for none. It may be earlier than the earliest
	// deadline.
	Wake() time.Time
	// Tick handles the deadlines that are over. Afterwards Wake is later than now.
	Tick(now time.Time, out *Effects)
	// Postpone moves the deadlines after a pause of the process, in which it could not receive
	// requests.
	Postpone(pause Pause)
	// Abandon answers all waiting requests with an error, because another broker takes over.
	Abandon(code *kerr.Error, out *Effects)
	// Over reports whether the machine has ended. The host forgets it once its writes are done.
	Over() bool
}

// Pause is a time in which the process has stood still.
type Pause struct {
	Length time.Duration
	End    time.Time
}

// sessionGrace is how long a member has to show itself after a pause: a heartbeat's usual interval.
const sessionGrace = 3 * time.Second

// Extend returns a deadline without the time of the pause. The zero time stays.
func (p Pause) Extend(deadline time.Time) time.Time {
	if deadline.IsZero() {
		return deadline
	}
	return deadline.Add(p.Length)
}

// ExtendSession is Extend, but only up to a short time after the pause. A client measures its session,
// too. When that is over, librdkafka joins as a new member, and the rebalance waits for the old one.
func (p Pause) ExtendSession(deadline time.Time) time.Time {
	limit := p.End.Add(sessionGrace)
	switch extended := p.Extend(deadline); {
	case deadline.After(limit):
		return deadline
	case extended.Before(limit):
		return extended
	}
	return limit
}

// Token identifies a request for its caller. One Reply returns it.
type Token any

// AnswerTo returns a token for the host. A reply to it calls done.
func AnswerTo[R any](done func(R)) Token {
	return func(body any) { done(body.(R)) }
}

// Reply answers the request of a Token. The event that takes the request defines the type of Body.
type Reply struct {
	To   Token
	Body any
}

// Record is one record of an internal topic; a nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	Headers    []record.Header
}

// Producer identifies a producer in a transaction.
type Producer struct {
	ID    int64
	Epoch int16
}

// Write is a set of records that become durable together. The host appends writes in the
// order of their events and calls Complete once for each.
type Write struct {
	Records []Record
	// Acknowledged writes are replicated before they complete. The others wait only for the
	// partition's leader; they are tombstones of expired state, which are written again if they are
	// lost.
	Acknowledged bool
	// Producer makes the records part of a producer's transaction, if it is not nil.
	Producer *Producer
	// Guard is the log's proof that this transaction is open (producers.Guard).
	Guard uint64
	// OnComplete is called when the write is durable (err is nil) or has failed. It may be nil.
	OnComplete func(now time.Time, err error, out *Effects)
}

// Complete runs OnComplete.
func (w *Write) Complete(now time.Time, err error, out *Effects) {
	if w.OnComplete != nil {
		w.OnComplete(now, err, out)
	}
}

// Effects are the results of an event, for the host. It sends the replies and appends the writes in
// order.
type Effects struct {
	Replies []Reply
	Writes  []Write
	Notes   []Note
}

// Note is a line for the broker's log. Args are the pairs of slog.
type Note struct {
	Message string
	Args    []any
}

// Note logs a decision whose cause clients cannot tell from their errors.
func (e *Effects) Note(message string, args ...any) { e.Notes = append(e.Notes, Note{message, args}) }

// Reply answers a request; a nil token expects no answer.
func (e *Effects) Reply(to Token, body any) {
	if to != nil {
		e.Replies = append(e.Replies, Reply{to, body})
	}
}

// Write asks for records to be written.
func (e *Effects) Write(w Write) { e.Writes = append(e.Writes, w) }

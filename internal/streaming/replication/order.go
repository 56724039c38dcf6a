package replication

import (
	"errors"
	"maps"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
)

// refusedBatches answers the batches that follow a refused one.
//
// A log accepts any sequence number from a producer that it does not know, because the producer's state may
// have expired. Suppose that the first of several batches in flight is refused: this broker does not lead yet,
// the ISR is too small, the disk is full, or the transaction coordinator does not answer (KAFKA-14920). If the
// second batch were stored, the retry of the first one would be out of sequence for ever.
//
// The later batches get the error of the first one, and not OUT_OF_ORDER_SEQUENCE_NUMBER as in Kafka. After that
// error librdkafka begins a new epoch for all partitions, and sends all unacknowledged batches in it. Those that
// a broker has stored already are then stored twice.
type refusedBatches struct {
	any atomic.Bool // first has entries

	mu        sync.Mutex
	first     map[producerAt]refusedBatch
	nextSweep time.Duration
}

type producerAt struct {
	tp    cluster.TopicPartition
	id    int64
	epoch int16
}

func producerOf(part *AppendPart) producerAt {
	return producerAt{part.TP, part.Sequenced.ProducerID(), part.Sequenced.ProducerEpoch()}
}

// refusedBatch is a producer's earliest batch that was refused, and has not been stored here since.
type refusedBatch struct {
	sequence int32
	cause    error
	at       time.Duration // Manager.running
	// The partition at that time, according to the metadata.
	topicID     cluster.TopicID
	leaderEpoch cluster.LeaderEpoch
	heldBack    int   // how often a later batch has come since
	masked      int32 // the latest batch that got cause for a gap, or this one
}

const (
	// Later batches are refused for longRefusal if the producer does not repeat the first one. In another leader
	// epoch it is only shortRefusal: another leader may have stored the batch, and the topic may have been emptied.
	shortRefusal = 10 * time.Second
	longRefusal  = 15 * time.Minute
	// newLeadership outlasts the times at which a former leader disconnects its clients.
	newLeadership = 20 * time.Second
	// heldBackMax is far more than a producer has in flight. One that sends so many later batches will not repeat the
	// first: it has had its acknowledgement, and what was refused was a late copy.
	heldBackMax = 50
	// refusalsMax bounds the entries. Further batches are not noted.
	refusalsMax  = 100_000
	topicNameMax = 249
)

// running returns for how long the manager has run, without the pauses of the process.
func (m *Manager) running() time.Duration { return time.Duration(m.now()) - m.Paused() }

// holds reports whether later batches still have to wait for this one.
func (r *refusedBatch) holds(tp cluster.TopicPartition, image *metadata.Image, now time.Duration) bool {
	if errors.Is(r.cause, admission.ErrClosed) { // the source may have stored the batch
		return now < r.at+shortRefusal
	}
	state, known := image.Partition(tp)
	sameEpoch := known && r.topicID == image.TopicID(tp.Topic) && r.leaderEpoch == state.LeaderEpoch
	return now < r.at+shortRefusal || (sameEpoch && now < r.at+longRefusal && r.heldBack < heldBackMax)
}

// later returns the error for later batches. A producer that has given the first one up needs to learn of the gap.
func (r *refusedBatch) later(now time.Duration) error {
	if now < r.at+shortRefusal || errors.Is(r.cause, errNotLeader) {
		return r.cause
	}
	return kerr.OutOfOrderSequenceNumber
}

// earlierLocked returns the refused batch that a part would overtake, if there is one.
func (m *Manager) earlierLocked(part *AppendPart) (first refusedBatch, found bool) {
	r, image, now := &m.refused, m.config.Metadata.Image(), m.running()
	if now >= r.nextSweep {
		maps.DeleteFunc(r.first, func(at producerAt, old refusedBatch) bool { return !old.holds(at.tp, image, now) })
		r.nextSweep = now + shortRefusal
		r.any.Store(len(r.first) > 0)
	}
	first, found = r.first[producerOf(part)]
	return first, found && follows(part.Sequenced.BaseSequence(), first.sequence) && first.holds(part.TP, image, now)
}

// follows reports whether one sequence number comes after another. They wrap.
func follows(sequence, other int32) bool {
	ahead := (sequence - other) & math.MaxInt32
	return ahead > 0 && ahead < 1<<30
}

// NoteRefusal is called for a part that is not appended, before the producer's next request is handled. Append
// calls it for the parts that it refuses itself.
func (m *Manager) NoteRefusal(part *AppendPart, err error) {
	if part.Sequenced == nil || !kerr.IsRetriable(err) || errors.Is(err, kerr.CorruptMessage) || len(part.TP.Topic) > topicNameMax {
		return
	}
	m.noteRefusalOf(part.Sequenced.BaseSequence(), part, err)
}

func (m *Manager) noteRefusalOf(sequence int32, part *AppendPart, err error) {
	image := m.config.Metadata.Image()
	state, _ := image.Partition(part.TP)
	entry := refusedBatch{
		sequence: sequence, cause: err, at: m.running(),
		topicID: image.TopicID(part.TP.Topic), leaderEpoch: state.LeaderEpoch,
	}
	if errors.Is(err, errNotLeader) || errors.Is(err, kerr.UnknownTopicOrPartition) {
		entry.cause = errNotLeader
	}
	r := &m.refused
	r.mu.Lock()
	defer r.mu.Unlock()
	if first, found := m.earlierLocked(part); found {
		entry.sequence = first.sequence
	}
	entry.masked = entry.sequence
	if r.first == nil {
		r.first = map[producerAt]refusedBatch{}
	}
	if _, noted := r.first[producerOf(part)]; noted || len(r.first) < refusalsMax {
		r.putLocked(part, entry)
		r.any.Store(true)
	}
}

// CheckOrder returns an error if a part would overtake a batch that was refused. Append calls it, and so does a
// caller that waits before it appends. The error is not for NoteRefusal: the refusals would never end.
func (m *Manager) CheckOrder(part *AppendPart, log *commitlog.Log) error {
	facts := admission.Ordering{Closed: m.closed.Load()}
	if first, found := m.earlier(part); found {
		facts.Refused, facts.KnownProducer = first.later(m.running()), log.Producers().Knows(part.Sequenced.ProducerID())
	}
	return m.verdicts.count(admission.Order(facts)).Err
}

// gapError returns the error for a part that its log has found to be out of sequence.
//
// A new leader assumes once that its predecessor has refused the missing batch. If the connection to that one has broken, librdkafka can
// send the next batch first, and takes OUT_OF_ORDER_SEQUENCE_NUMBER for fatal then.
func (m *Manager) gapError(part *AppendPart, err error) error {
	h := m.partitions.get(part.TP)
	newLeader := h != nil && int64(m.now()) < h.newLeaderUntil.Load()
	if _, found := m.earlier(part); newLeader && !found && part.Sequenced != nil {
		m.noteRefusalOf((part.Sequenced.BaseSequence()-1)&math.MaxInt32, part, errNotLeader)
	}
	if first, found := m.earlier(part); found && m.running() < first.at+shortRefusal && m.refused.mask(part) {
		return first.cause
	}
	if m.mayBeReplaced(part.TP) {
		return errNotLeader // the next leader may have the missing batches
	}
	return err
}

func (m *Manager) earlier(part *AppendPart) (first refusedBatch, found bool) {
	if part.Sequenced == nil || !m.refused.any.Load() {
		return first, false
	}
	m.refused.mu.Lock()
	defer m.refused.mu.Unlock()
	if first, found = m.earlierLocked(part); found {
		first.heldBack++
		m.refused.putLocked(part, first)
	}
	return first, found
}

// mask reports whether a batch meets the gap for the first time since the refusal. A producer repeats its batches in
// order, so one that repeats only a later batch no longer has the refused one: another leader has acknowledged it, and
// this log lacks it, as after an unclean election. The producer has to learn of that gap.
func (r *refusedBatches) mask(part *AppendPart) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, found := r.first[producerOf(part)]
	if !found || !follows(part.Sequenced.BaseSequence(), first.masked) {
		return false
	}
	first.masked = part.Sequenced.BaseSequence()
	r.putLocked(part, first)
	return true
}

func (r *refusedBatches) putLocked(part *AppendPart, first refusedBatch) {
	at := producerOf(part)
	at.tp.Topic = strings.Clone(at.tp.Topic) // the request's buffer is used again, and an assignment replaces the key, too
	r.first[at] = first
}

// stored is called when a log has a part. From then on the log keeps the order.
func (r *refusedBatches) stored(part *AppendPart) {
	if part.Sequenced != nil && r.any.Load() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.first, producerOf(part))
	}
}

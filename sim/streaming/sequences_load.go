package streaming

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/guarantees"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/replication"
)

// load is the producers of one partition in a sequence, and their accounts. They reach every broker that takes itself for
// the leader, also an isolated one, and without a delay. One has acks=all and idempotence, and repeats its record until
// it is acknowledged. Except in topic, another has acks=1, and neither waits nor repeats.
type load struct {
	p    *player
	part *partitionTruth

	records  []produce // by their values
	probes   []time.Duration
	commits  []time.Duration // when acks=all was acknowledged
	producer int64
	sequence int32
	pending  int // the value with acks=all that is not acknowledged; -1: none
	inFlight map[attempt]bool
}

type produce struct {
	acks              int16
	guarantees.Record // zero until it is acknowledged
}

// attempt is a request with acks=all to one process.
type attempt struct {
	broker             cluster.BrokerID
	incarnation, value int
}

func newLoad(p *player, part *partitionTruth) *load {
	part.data = false // its values have no serials
	return &load{p: p, part: part, pending: -1, inFlight: map[attempt]bool{}}
}

func (l *load) newRecord(acks int16) (value int) {
	l.records = append(l.records, produce{acks: acks})
	return len(l.records) - 1
}

// send is one turn of the producers.
func (l *load) send() {
	l.probes = append(l.probes, l.p.Now())
	if l.pending < 0 {
		l.pending = l.newRecord(replication.AcksAll)
		l.repeat(l.pending, quickRepeats)
	}
	l.sendPending()
	for _, b := range l.leaders() {
		if l.hasty() {
			l.append(b, l.newRecord(replication.AcksLeader), record.DefaultOptions(), func(error) {})
		}
	}
}

// quickRepeats is how often a producer repeats a new record within its patience, as after an error that names the new
// leader. Otherwise a handover of milliseconds would look like a pause until its next turn.
const quickRepeats = 4

func (l *load) repeat(value, times int) {
	l.p.After(l.patience()/(quickRepeats+1), func() {
		if l.pending != value {
			return
		}
		l.sendPending()
		if times > 1 {
			l.repeat(value, times-1)
		}
	})
}

func (l *load) hasty() bool { return l.part.tp.Topic != topic }

func (l *load) leaders() (leaders []*broker) {
	for _, b := range l.p.brokers {
		if b.listening() && b.rep.Hosted(l.part.tp) && !b.rep.Follows(l.part.tp) {
			leaders = append(leaders, b)
		}
	}
	return leaders
}

func (l *load) sendPending() {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = l.producer, 0, l.sequence
	for _, b := range l.leaders() {
		mine := attempt{b.id, b.incarnation, l.pending}
		if l.pending < 0 || l.inFlight[mine] {
			continue
		}
		l.inFlight[mine] = true
		l.append(b, l.pending, options, func(err error) {
			delete(l.inFlight, mine)
			l.p.Trace("answered", "%v record %d by broker %d: %v", l.part, mine.value, mine.broker, err)
			switch {
			case mine.value != l.pending:
			case err == nil:
				l.commits, l.pending, l.sequence = append(l.commits, l.p.Now()), -1, l.sequence+1
			case errors.Is(err, kerr.OutOfOrderSequenceNumber): // judgeRecords decides whether the gap is allowed
				l.producer, l.sequence, l.pending = l.producer+1, 0, -1
			}
		})
	}
}

func (l *load) append(b *broker, value int, options record.BuilderOptions, done func(error)) {
	builder := record.NewBuilder(options)
	builder.Append(b.clock().UnixMilli(), nil, strconv.AppendInt(nil, int64(value), 10))
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	request := replication.AppendRequest{
		Parts: []replication.AppendPart{{TP: l.part.tp, Records: batch}}, Acks: l.records[value].acks, Timeout: 30 * time.Second, Origin: commitlog.Client,
	}
	if request.Acks == replication.AcksAll {
		request.Parts[0].Sequenced = batch
	}
	sent := l.p.Now()
	ask := func() {
		b.rep.Append(request, func(results []replication.AppendResult) {
			if r := &l.records[value]; results[0].Err == nil && r.Leader == 0 {
				r.Record = guarantees.Record{Leader: int(b.id), Arrived: sent, Acknowledged: l.p.Now()}
			}
			done(results[0].Err)
		})
	}
	b.step(func() {
		if b.rep.AppendsWait() {
			b.loops.Go(ask)
		} else {
			ask()
		}
	})
}

func (l *load) promises() guarantees.Promises {
	faults := slices.Clone(l.p.history)
	for b := 1; b <= 3 && l.p.sequence.saturated; b++ {
		faults = append(faults, guarantees.Fault{Kind: guarantees.Lag, Broker: b, Span: guarantees.Span{To: guarantees.Forever}})
	}
	partition := guarantees.Partition{
		Brokers: len(l.p.brokers), Controller: l.p.sequence.controller(), MinInsync: l.p.config.minISROf(l.part.tp.Topic), Acks1: l.hasty(),
		Session: scriptedSession, ReplicaWait: scriptedReplicaWait, CatchUp: scriptedCatchUp, LagTime: scriptedLagTime,
		LagMax: 2 * crawlDelay, // a record can just miss one response, and then takes the next
	}
	for _, id := range l.part.replicas {
		partition.Replicas = append(partition.Replicas, int(id))
	}
	return guarantees.Promise(partition, faults)
}

// patience is the time for one write with acks=all.
func (l *load) patience() time.Duration {
	if l.p.sequence.saturated || slices.ContainsFunc(l.p.history, func(f guarantees.Fault) bool { return f.Kind == guarantees.Lag }) {
		return 5 * crawlDelay
	}
	if slices.ContainsFunc(l.p.history, isSickness) {
		return 3 * guarantees.SickWait // the world sickness checks that 99 % need only one
	}
	return 100 * time.Millisecond
}

// flows reports whether the last write was acknowledged.
func (l *load) flows() bool {
	return len(l.commits) > 0 && l.commits[len(l.commits)-1] >= min(l.probes[len(l.probes)-1], l.p.Now()-l.patience())
}

// due reports whether the partition takes no writes, and has to by a time that has not been probed yet.
func (l *load) due() bool {
	if l.flows() {
		return false
	}
	var end time.Duration
	for _, pause := range l.promises().Pauses {
		end = max(end, pause.To)
	}
	return end < guarantees.Forever && l.p.Now() < end+time.Second+l.patience()
}

func (l *load) judgeWrites() {
	pauses := l.promises().Pauses
	for i, at := range l.probes {
		waited := guarantees.Span{From: at, To: at + l.patience()}
		if waited.To > l.p.Now() {
			break
		}
		excused := slices.ContainsFunc(pauses, func(pause guarantees.Pause) bool { return pause.Overlaps(waited) })
		if i+1 < len(l.probes) {
			l.measure(guarantees.Span{From: at, To: l.probes[i+1]}, excused, slices.ContainsFunc(l.commits, waited.Has))
		}
		if excused {
			continue
		}
		l.p.Counts["promised writes"]++
		if !slices.ContainsFunc(l.commits, waited.Has) {
			l.p.Fail("writes-pause", "%v: %v takes no write at %v; it may pause in %v", l.p.sequence, l.part, at, pauses)
		}
	}
}

// measure adds the time of a probe to the counts that show how strict the promises are.
func (l *load) measure(probe guarantees.Span, excused, written bool) {
	if !slices.ContainsFunc(l.p.history, func(f guarantees.Fault) bool { return f.Has(probe.From) }) {
		return
	}
	ms := int((probe.To - probe.From).Milliseconds())
	l.p.Counts["ms under faults"] += ms
	if excused {
		l.p.Counts["ms that may pause"] += ms
	}
	if !written {
		l.p.Counts["ms paused"] += ms
	}
}

// judgeRecords is called when the cluster is whole.
func (l *load) judgeRecords() {
	p, promises := l.p, l.promises()
	values := l.valuesOn(p.brokers[0])
	for _, b := range p.brokers[1:3] {
		if !slices.Equal(values, l.valuesOn(b)) {
			p.Fail("log-matching", "%v: brokers 1 and %d differ in %v", p.sequence, b.id, l.part)
		}
	}
	stored, last := map[int]bool{}, -1
	for _, value := range values {
		if stored[value] {
			p.Fail("duplicate", "%v: %v has record %d twice", p.sequence, l.part, value)
		}
		stored[value] = true
		if r := l.records[value]; r.acks == replication.AcksAll && r.Leader != 0 {
			if value < last {
				p.Fail("order", "%v: %v has record %d after %d", p.sequence, l.part, value, last)
			}
			last = value
		}
	}
	lost := map[int16][]guarantees.Record{}
	for value, r := range l.records {
		if r.Leader != 0 && !stored[value] {
			lost[r.acks] = append(lost[r.acks], r.Record)
			p.Counts["records lost"]++
		}
	}
	p.Counts["records committed"] += len(values)
	const text = "%v: %v lacks %d records, first %+v; it may lose %v"
	if excess := promises.AcksAll.Excess(lost[replication.AcksAll]); len(excess) > 0 {
		p.Fail("committed-lost", text, p.sequence, l.part, len(excess), excess[0], promises.AcksAll)
	}
	if excess := promises.Acks1.Excess(lost[replication.AcksLeader]); len(excess) > 0 {
		p.Fail("acks-1-lost", text, p.sequence, l.part, len(excess), excess[0], promises.Acks1)
	}
}

func (l *load) valuesOn(b *broker) (values []int) {
	l.p.check.refresh(l.part, b, l.part.logOf(b))
	for _, e := range l.part.mirror(b.id).entries {
		value, err := strconv.Atoi(e.value)
		if err != nil {
			panic(err)
		}
		values = append(values, value)
	}
	return values
}

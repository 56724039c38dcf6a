package streaming

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
)

// copyTruth is what the two clusters of Standby have stored, and have told their clients.
type copyTruth struct {
	histories map[cluster.TopicPartition][]*history // of the source, oldest first
	copies    map[*commitlog.Log]*copyView
	own       map[cluster.TopicPartition]*ownRecords
	deals     []*deal

	state      plan.State // the standby's
	sourceRole plan.Role
	// ownFrom is the leader epoch from which batches are the standby's own. openedIn is the same, once it is active.
	ownFrom, openedIn cluster.LeaderEpoch
}

// history is the committed records of a partition at the source, until it loses some.
type history struct {
	id      cluster.TopicID
	records []stored // by offset
	trimmed int      // records below it may be deleted
	acked   int      // a client has got an acknowledgement for the record before it
	copied  int      // a broker of the standby has had the record before it
	ends    []endAt
}

// endAt is where a history had ended at a time.
type endAt struct {
	at  time.Duration
	end int
}

// stored is a record or a marker.
type stored struct {
	offset    int
	text      string // all that a copy must keep; "": compaction has removed it before the checker has seen it
	name, key string
	deletes   bool
	producer  int64
	ends      fate // of a marker
	first     bool // of its batch
	epoch     cluster.LeaderEpoch
}

// copyView is what the checker has seen of a log on the standby.
type copyView struct {
	start, next cluster.Offset
	last        stored // of the copied records; its text is "" if there is none
}

// ownRecords are the committed records of a partition that the standby has written itself.
type ownRecords struct {
	next    cluster.Offset
	records []stored
}

func newCopyTruth() copyTruth {
	return copyTruth{
		histories: map[cluster.TopicPartition][]*history{}, copies: map[*commitlog.Log]*copyView{}, own: map[cluster.TopicPartition]*ownRecords{},
		state: plan.State{Role: plan.Active}, sourceRole: plan.Active,
	}
}

func (h *history) has(r stored) bool {
	return r.offset < len(h.records) && h.records[r.offset].text == r.text
}

// continues reports whether a copy may follow the history after a record. It cannot compare one that the source has deleted.
func (h *history) continues(last stored) bool {
	return last.text == "" || h.has(last) || last.offset < h.trimmed
}

// historyOf returns the latest history of a topic id.
func (s *sites) historyOf(tp cluster.TopicPartition, id cluster.TopicID) *history {
	for _, h := range slices.Backward(s.histories[tp]) {
		if h.id == id {
			return h
		}
	}
	s.histories[tp] = append(s.histories[tp], &history{id: id})
	return s.histories[tp][len(s.histories[tp])-1]
}

// current returns nil if the source has no such partition, or is deleting it.
func (s *sites) current(tp cluster.TopicPartition) *history {
	if p := s.source.check.live[tp]; p != nil && !p.deleting {
		return s.historyOf(tp, p.id)
	}
	return nil
}

// read returns a log's records between two offsets.
func (s *sites) read(log *commitlog.Log, from, to cluster.Offset) (all []stored) {
	must := func(err error) {
		if err != nil {
			s.Fail("read", "%v at %d: %v", log.TopicPartition(), from, err)
		}
	}
	for from = max(from, log.LocalStartOffset()); from < to; {
		slice, err := log.Read(from, 1<<20, to, true)
		must(err)
		data, err := slice.ReadAll()
		must(err)
		for batch, err := range record.All(data) {
			must(err)
			for r, err := range batch.Records(1 << 20) {
				must(err)
				one := stored{
					offset: int(r.Offset), name: string(r.Headers.Get("")), key: string(r.Key), deletes: r.Value == nil,
					producer: batch.ProducerID(), first: r.Offset == batch.BaseOffset(), epoch: batch.LeaderEpoch(),
				}
				one.text = fmt.Sprintf("%s %q=%q at %d by %d.%d.%d", one.name, r.Key, r.Value, r.TimestampMs, one.producer, batch.ProducerEpoch(), batch.BaseSequence())
				if marker, _, err := batch.Marker(); batch.Control() && err == nil {
					one.ends = map[bool]fate{true: committed, false: aborted}[marker.Type == record.Commit]
				}
				if r.Offset >= from {
					all = append(all, one)
				}
			}
		}
		if _ = slice.Close(); len(data) == 0 {
			break
		}
		from = plan.End(data)
	}
	return all
}

func (s *sites) afterStep(b *broker) {
	for _, log := range b.logs.All() {
		if b.w == s.standby {
			s.lookAtCopy(b, log)
		} else if d, _ := b.rep.Describe(log.TopicPartition()); d.IsLeader && !log.TopicID().IsZero() {
			// Only a leader commits. As in Kafka, another replica can start with the high watermark from before a truncation.
			s.lookAtOriginal(log)
		}
	}
}

func (s *sites) lookAtOriginal(log *commitlog.Log) *history {
	h := s.historyOf(log.TopicPartition(), log.TopicID())
	for _, r := range s.read(log, cluster.Offset(len(h.records)), log.HighWatermark()) {
		h.records = append(append(h.records, make([]stored, r.offset-len(h.records))...), r)
	}
	return h
}

func (s *sites) isOwn(r stored) bool { return s.ownFrom > 0 && r.epoch >= s.ownFrom }

func (s *sites) lookAtCopy(b *broker, log *commitlog.Log) {
	tp, start, end, v := log.TopicPartition(), log.LocalStartOffset(), log.EndOffset(), s.copies[log]
	if v == nil || end < v.next {
		v = &copyView{}
		s.copies[log] = v
	}
	if start != v.start && !slices.ContainsFunc(s.histories[tp], func(h *history) bool { return int(start) <= h.trimmed && h.continues(v.last) }) {
		s.Fail("copy-deleted", "broker %d has deleted %v before offset %d, which its source has not; the copy ends with %+v", b.id, tp, start, v.last)
	}
	for _, r := range s.read(log, v.next, end) {
		if !s.isOwn(r) {
			s.checkCopied(b, log, v.last, r)
			v.last = r
		}
	}
	if v.start, v.next = start, end; s.ownFrom == 0 {
		return
	}
	if s.own[tp] == nil {
		s.own[tp] = &ownRecords{}
	}
	own := s.own[tp]
	for _, r := range s.read(log, own.next, log.HighWatermark()) {
		if s.isOwn(r) {
			own.records = append(own.records, r)
		}
	}
	own.next = max(own.next, log.HighWatermark())
}

// checkCopied compares a record of the standby, and the one before it.
func (s *sites) checkCopied(b *broker, log *commitlog.Log, last, r stored) {
	tp, next := log.TopicPartition(), 0
	if last.text != "" {
		next = last.offset + 1
	}
	from := slices.DeleteFunc(slices.Clone(s.histories[tp]), func(h *history) bool { return !h.has(r) })
	for _, h := range from {
		h.copied = max(h.copied, r.offset+1)
	}
	switch {
	case len(from) == 0:
		s.Fail("copy-differs", "broker %d has %+v in %v, which the source has never committed", b.id, r, tp)
	case r.offset > next && !s.source.topicConfig(tp.Topic).Compact && !slices.ContainsFunc(from, func(h *history) bool { return r.offset <= h.trimmed }):
		s.Fail("copy-differs", "broker %d lacks the offsets from %d to %d of %v", b.id, next, r.offset-1, tp)
	case !slices.ContainsFunc(from, func(h *history) bool { return h.continues(last) }):
		s.Fail("history-mixed", "broker %d has %+v in %v after %+v, which is of another history", b.id, r, tp, last)
	}
}

// noteTimes notes where the source's logs end. It leaves out the times at which a broker there does not know that it was
// replaced, or that a partition exists: no reader of that broker can know better.
func (s *sites) noteTimes() {
	s.After(20*time.Millisecond, s.noteTimes)
	for _, p := range s.source.check.parts {
		if p.deleting || p.state() == nil || slices.ContainsFunc(s.source.brokers, func(b *broker) bool {
			if !b.registered {
				return false
			}
			d, _ := b.rep.Describe(p.tp)
			_, known := b.meta.Image().Partition(p.tp)
			return d.IsLeader && d.LeaderEpoch < p.state().LeaderEpoch || b.meta.Image().Complete() && (!known || b.meta.Image().TopicID(p.tp.Topic) != p.id)
		}) {
			continue
		}
		if h := s.current(p.tp); len(h.ends) == 0 || h.ends[len(h.ends)-1].end < len(h.records) {
			h.ends = append(h.ends, endAt{s.Now(), len(h.records)})
		}
	}
}

// roleWritten sees each change of a cluster's znode.
func (s *sites) roleWritten(w *world) {
	data, _ := w.check.nodeAt(registry.PathStandby)
	w.Trace("role", "%s", data)
	state, err := plan.DecodeState(data)
	if err != nil {
		s.Fail("state-node", "%v", err)
	}
	if w == s.source {
		s.sourceRole = state.Role
	} else if s.state = state; state.Role == plan.Sealing || state.Role == plan.Active {
		s.ownFrom = state.Floor
	}
	if s.state.Role == plan.Active && s.ownFrom > s.openedIn {
		s.openedIn = s.ownFrom
		s.checkOpening()
	}
	s.checkFence()
}

func (s *sites) switched() bool { return s.openedIn > 0 && s.state.Loss == nil }

func (s *sites) checkFence() {
	if s.switched() && !s.fenced && s.sourceRole != plan.Fenced {
		s.Fail("both-writable", "the standby has opened in a switch, and the source is not fenced")
	}
}

func (s *sites) checkOpening() {
	for _, theirs := range s.source.check.parts {
		ours := s.standby.check.live[theirs.tp]
		if ours == nil || ours.deleting || ours.state() == nil || theirs.state() == nil {
			continue
		}
		if ours.state().LeaderEpoch <= theirs.state().LeaderEpoch {
			s.Fail("epoch-below-source", "the standby opens %v in epoch %d, and the source has %d", ours, ours.state().LeaderEpoch, theirs.state().LeaderEpoch)
		}
		if leader := s.standby.leaderOf(ours.tp); !s.switched() && leader != nil && leader.registered && ours.logOf(leader) != nil {
			for _, p := range ours.logOf(leader).Producers().List() {
				if p.TxnFirstOffset != cluster.NoOffset {
					s.Fail("failover-hangs", "the standby opens %v with a transaction of producer %d from offset %d on", ours, p.ProducerID, p.TxnFirstOffset)
				}
			}
		}
	}
}

// produced sees a broker's answer to a producer. late means that the request was sent after the standby had opened.
func (s *sites) produced(b *broker, tp cluster.TopicPartition, response *kmsg.ProduceResponse, late bool) {
	log := b.logs.Get(tp)
	if transactionError(response) != nil || log == nil {
		return
	}
	s.Counts["acknowledged batches"]++
	if b.w == s.standby && s.openedIn == 0 || b.w == s.source && late && s.switched() {
		s.Fail("both-writable", "broker %d of the %s takes records of %v", b.id, b.w.id, tp)
	}
	if b.w == s.source {
		h := s.lookAtOriginal(log)
		h.acked = max(h.acked, int(response.Topics[0].Partitions[0].BaseOffset)+1)
	}
}

// refused: an idempotent producer cannot continue at the standby. It could not at a source that had lost its batches, either.
func (s *sites) refused(tp cluster.TopicPartition, names []string, err error) {
	if h := s.histories[tp]; tp.Topic == topic && len(h) == 1 && h[0].trimmed == 0 {
		s.Fail("takeover-refuses", "the standby refuses %v in %v: %v", names, tp, err)
	}
}

func (s *sites) told(x *deal, by *world, outcome fate) {
	x.told, x.toldAt = outcome, s.Now()
	if by == x.begunAt {
		return
	}
	if s.Counts["transactions continued"]++; s.state.Loss != nil && outcome == committed {
		s.Fail("failover-commits", "%s has begun at the source, and is committed after a failover", x.name)
	}
}

// unsettled returns what is not replicated or ended yet on the standby, or "".
func (s *sites) unsettled() string {
	for _, p := range s.standby.check.parts {
		leader := s.standby.leaderOf(p.tp)
		switch {
		case p.gone:
			continue
		case p.deleting || leader == nil || !leader.registered || p.logOf(leader) == nil:
			return fmt.Sprintf("%v has no leader", p)
		}
		for _, id := range p.replicas {
			b := s.standby.brokers[id-1]
			if !b.registered || p.logOf(b) == nil || p.logOf(b).LastStableOffset() != p.logOf(leader).EndOffset() {
				return fmt.Sprintf("%v is not replicated to broker %d, or has an open transaction", p, id)
			}
		}
	}
	return ""
}

// final compares the standby's logs with what the takeover has promised.
func (s *sites) final() {
	outcomes := map[string][]fate{}
	for _, theirs := range s.source.check.parts {
		if theirs.deleting || theirs.tp.Topic == cluster.RemoteMetadataTopic { // it is not copied
			continue
		}
		h, tp := s.current(theirs.tp), theirs.tp
		var all, own []stored
		end := 0 // of the copy
		if leader := s.standby.leaderOf(tp); leader != nil {
			log := leader.logs.Get(tp)
			all, own, end = s.read(log, 0, log.EndOffset()), s.own[tp].records, int(log.EndOffset())
		}
		if len(own) > 0 {
			end = own[0].offset
		}
		copied := slices.DeleteFunc(slices.Clone(all), s.isOwn)
		if s.Counts["records copied"] += len(copied); s.switched() {
			s.checkSwitched(tp, h, copied, own, end)
		} else {
			s.checkFailedOver(tp, h, copied, end)
			if tp.Topic == transactional {
				s.checkTorn(tp, h.records[:min(end, len(h.records))])
			}
		}
		if tp.Topic == transactional && s.switched() {
			wanted := replay(slices.Concat(h.records[:min(end, len(h.records))], own), outcomes)
			if table := replay(all, map[string][]fate{}); !maps.Equal(table, wanted) {
				s.Fail("deletion-missed", "a reader of %v on the standby finds %v; the records have left %v", tp, table, wanted)
			}
		}
	}
	for _, x := range s.deals {
		fates := outcomes[x.name]
		alike := len(slices.Compact(slices.Clone(fates))) <= 1 && (len(fates) == 0 || x.told == undecided || x.told == fates[0])
		if s.switched() && (!alike || x.told == committed && len(fates) != x.records) {
			s.Fail("switch-tears", "the records of %s are %v; it has %d, and its producer was told %v", x.name, fates, x.records, x.told)
		}
	}
	s.Counts[map[bool]string{true: "switches", false: "failovers"}[s.switched()]]++
}

func (s *sites) checkSwitched(tp cluster.TopicPartition, h *history, copied, own []stored, end int) {
	if end < h.acked || len(copied) > 0 && !h.continues(copied[len(copied)-1]) {
		s.Fail("switch-loses", "the copy of %v ends at %d, or in another history; the source has acknowledged offset %d", tp, end, h.acked-1)
	}
	if !ofProducers(tp.Topic) {
		return
	}
	places := map[string]int{}
	for _, r := range slices.Concat(copied, own) {
		if at, twice := places[r.name]; twice && s.isOwn(r) && at >= h.trimmed {
			s.Fail("switch-doubles", "%v has %s at %d and at %d", tp, r.name, at, r.offset)
		}
		places[r.name] = r.offset
	}
}

func (s *sites) checkFailedOver(tp cluster.TopicPartition, h *history, copied []stored, cut int) {
	hasTopics := slices.ContainsFunc(s.standby.check.parts, func(p *partitionTruth) bool { return !p.deleting })
	if named, known := s.cuts.Of(tp); (!known && hasTopics) || int(named) != cut {
		s.Fail("cut-wrong", "%v continues at offset %d, and the failover has named %v", tp, cut, s.cuts)
	}
	end := s.endBefore(tp, s.state.Loss.CompleteMs)
	if end > 0 && !slices.ContainsFunc(copied, func(r stored) bool { return r.offset == end-1 && h.has(r) }) {
		s.Fail("failover-misses", "the standby lacks offset %d of %v, which is from before the announced time, %d", end-1, tp, s.state.Loss.CompleteMs)
	}
}

// checkTorn looks for acknowledged commits that the failover has aborted in a partition. It takes the source's records up to
// the cut, because the standby's compaction removes aborted ones.
func (s *sites) checkTorn(tp cluster.TopicPartition, copied []stored) {
	open := map[int64]string{} // the transaction of each producer's last copied record
	for _, r := range copied {
		open[r.producer] = r.name // a marker has none
	}
	for _, x := range s.deals {
		if x.told != committed || x.begunAt != s.source || !slices.Contains(slices.Collect(maps.Values(open)), x.name) {
			continue
		}
		s.Counts["commits torn"]++
		if x.toldAt < s.trueTime(s.state.Loss.CompleteMs) {
			s.Fail("failover-tears", "%s is aborted in %v, and was committed at %v, before the announced time, %d", x.name, tp, x.toldAt, s.state.Loss.CompleteMs)
		}
	}
}

// trueTime returns the earliest time of the run at which a clock of the standby can show timeMs.
func (s *sites) trueTime(timeMs int64) time.Duration {
	return s.Now() + time.UnixMilli(timeMs).Sub(s.clock()) - s.skew(s.standby) - clockError
}

// checkStatus checks the times before which the standby claims to have all records.
func (s *sites) checkStatus(status *plan.Status) {
	for _, p := range s.source.check.parts {
		timeMs := status.CompleteMs
		if at := slices.IndexFunc(status.Topics, func(t plan.TopicStatus) bool { return t.Name == p.tp.Topic }); at >= 0 {
			timeMs = max(timeMs, status.Topics[at].CompleteMs)
		}
		if p.deleting || p.tp.Topic == cluster.RemoteMetadataTopic {
			continue
		}
		if end := s.endBefore(p.tp, timeMs); end > s.current(p.tp).copied {
			s.Fail("lag-understated", "%v is said to be complete as of %d, and lacks offset %d from before that", p, timeMs, end-1)
		}
	}
}

// endBefore returns where a partition of the source had ended before a time, or 0 if that record may be deleted.
func (s *sites) endBefore(tp cluster.TopicPartition, timeMs int64) (end int) {
	h, before := s.current(tp), s.trueTime(timeMs)
	for _, e := range h.ends {
		if e.at < before {
			end = e.end
		}
	}
	if end <= h.trimmed || s.source.topicConfig(tp.Topic).Compact {
		return 0
	}
	s.Counts["announced times checked"]++
	return end
}

// replay returns the offset of each key's committed value, and adds the outcome of each record to those of its transaction.
func replay(records []stored, outcomes map[string][]fate) map[string]int {
	table, open := map[string]int{}, map[int64][]stored{}
	newest := map[string]int{}
	for _, r := range records {
		if r.ends == undecided {
			open[r.producer] = append(open[r.producer], r)
			continue
		}
		for _, ended := range open[r.producer] {
			if outcomes[ended.name] = append(outcomes[ended.name], r.ends); r.ends == committed && ended.offset >= newest[ended.key] {
				if newest[ended.key], table[ended.key] = ended.offset, ended.offset; ended.deletes {
					delete(table, ended.key)
				}
			}
		}
		delete(open, r.producer)
	}
	return table
}

package consumer

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/kafka4"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
)

// fakeTopics are topics by name; a topic's id follows from its name.
type fakeTopics struct {
	version uint64
	counts  map[string]int
}

func (f *fakeTopics) Version() uint64         { return f.version }
func (f *fakeTopics) Names() iter.Seq[string] { return maps.Keys(f.counts) }

func (f *fakeTopics) Topic(name string) (id cluster.TopicID, count int) {
	if f.counts[name] > 0 {
		copy(id[:], name)
	}
	return id, f.counts[name]
}

func (f *fakeTopics) name(id cluster.TopicID) string { return string(bytes.TrimRight(id[:], "\x00")) }

func (f *fakeTopics) set(name string, count int) {
	f.counts[name] = count
	f.version++
}

// world is a group with clients that act at random, in virtual time. The group's writes may fail, and
// another coordinator may take over at any time. It checks invariants after each step.
type world struct {
	t        *testing.T
	seed     uint64
	rng      *rand.Rand
	now      time.Time
	topics   *fakeTopics
	settings Settings
	g        *Group
	log      []Record
	kafka4   kafka4.Loader
	writes   []Write // in progress
	clients  []*client
	serial   int
	trace    []string
}

// client is a consumer as Kafka's: it uses the partitions of its last assignment. It gives those up
// that a new one lacks, and reports what it still has.
type client struct {
	name     string
	instance *string
	id       string // "" before it joins
	epoch    int32
	uses     partitions
	told     partitions // the last assignment; the client may not have followed it yet
	topics   []string
	regex    *string
	waiting  bool
	heard    time.Time // when the last answer came

	mayChange bool // to the other protocol when it restarts
	classic   *classicClient
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 2)), now: time.Unix(1000, 0)}
	w.topics = &fakeTopics{version: 1, counts: map[string]int{"a": 5, "b": 3, "other": 4}}
	w.settings = Settings{
		SessionTimeout: 10 * time.Second, HeartbeatInterval: time.Second, MaxSize: 5, Assignors: []string{"uniform", "range"},
		RegexRefresh: time.Minute, MaxOffsetMetadata: 10, OffsetsRetention: time.Hour, WriteBytes: 250 + w.rng.IntN(2000),
		Topics: func() Topics { return w.topics },
	}
	w.g = New("g", &w.settings, offsets.New("g"))
	for i := range 6 {
		c := &client{name: fmt.Sprintf("c%d", i), topics: []string{"a", "b"}}
		c.mayChange = i%2 == 0 // the others keep the group from becoming a classic one
		if i >= 4 {
			instance := "static-" + c.name
			c.instance = &instance
		}
		w.clients = append(w.clients, c)
	}
	return w
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.trace[max(0, len(w.trace)-60):] {
		w.t.Log(line)
	}
	w.t.Fatalf("seed %d: "+format, append([]any{w.seed}, args...)...)
}

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%v ", w.now.Sub(time.Unix(1000, 0)))+fmt.Sprintf(format, args...))
}

func (w *world) step() {
	c := w.clients[w.rng.IntN(len(w.clients))]
	switch action := w.rng.IntN(40); {
	case action < 20:
		w.heartbeat(c)
	case action < 22:
		w.leave(c, []int32{-1, leftEpoch}[w.rng.IntN(2)])
	case action == 22:
		w.note("%s restarts", c.name)
		at := slices.Index(w.clients, c)
		c.waiting = false // its answers do not reach the next process
		c = &client{name: c.name, instance: c.instance, topics: c.topics, regex: c.regex, mayChange: c.mayChange}
		w.clients[at] = c
		if c.mayChange && w.rng.IntN(2) == 0 {
			c.classic = &classicClient{eager: w.rng.IntN(2) == 0}
		}
	case action == 23:
		c.topics = [][]string{{"a"}, {"b"}, {"a", "b"}, {}, {"a", "other"}, {"new"}}[w.rng.IntN(6)]
		if c.regex = nil; w.rng.IntN(3) == 0 {
			c.regex = &[]string{"o.*", "[ab]", "n.w|a"}[w.rng.IntN(3)]
		}
	case action == 24:
		w.topics.set([]string{"a", "b", "new"}[w.rng.IntN(3)], w.rng.IntN(7))
		w.note("the topics are %v", w.topics.counts)
		for _, c := range w.clients {
			if c.classic != nil { // it knows topics by name, so it cannot report a partition that was deleted
				c.uses = c.uses.where(func(one partition) bool { return int(one.number) < w.topics.counts[w.topics.name(one.topic)] })
			}
		}
	case action == 25:
		w.takeOver()
	case action < 36:
		w.complete(w.rng.IntN(10) == 0)
	case action == 36:
		w.delete()
	default:
		w.pass(time.Duration(w.rng.IntN(3000)) * time.Millisecond)
	}
	w.check()
}

// delete asks for the end of the group, which succeeds if all members have left. The next heartbeat
// makes another group.
func (w *world) delete() {
	for len(w.writes) > 0 {
		w.complete(false)
	}
	for _, c := range w.clients {
		w.leave(c, -1)
	}
	w.event(func(out *Effects) { w.g.Delete(w.now, "delete", out) })
	for w.g.dead && len(w.writes) > 0 {
		w.complete(w.rng.IntN(3) == 0)
	}
	if w.g.dead {
		w.note("deleted")
		w.g = New("g", &w.settings, offsets.New("g"))
		if left := w.replay(); left.epoch > 0 || len(w.leftovers()) > 0 {
			w.fail("the log still has %v", w.leftovers())
		}
	}
}

// leftovers returns the keys of the records that compaction would keep.
func (w *world) leftovers() []string {
	last := map[string][]byte{}
	for _, record := range w.log {
		last[string(record.Key)] = record.Value
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(last)), func(key string) bool { return last[key] == nil })
}

// heartbeat lets a client follow its last assignment, perhaps, and send a heartbeat.
func (w *world) heartbeat(c *client) {
	if c.waiting {
		return
	}
	if c.id != "" && w.now.Sub(c.heard) >= w.settings.SessionTimeout {
		c.forget() // as Kafka's client, which knows the timeout
	}
	if c.classic != nil {
		w.classicHeartbeat(c)
		return
	}
	if c.id == "" {
		w.serial++
		c.id, c.epoch = fmt.Sprintf("%s-%d", c.name, w.serial), 0
	}
	if w.rng.IntN(4) > 0 {
		c.uses = c.told
	}
	assignor, regex := w.settings.Assignors[0], ""
	if c.regex != nil {
		regex = *c.regex
	}
	owned := c.uses.byTopic()
	r := &HeartbeatRequest{
		Token: c, MemberID: c.id, Epoch: c.epoch, InstanceID: c.instance, ClientID: "client", ClientHost: "/host",
		RebalanceTimeoutMs: 5000, Topics: c.topics, Regex: &regex, Assignor: &assignor, Owned: &owned,
	}
	c.waiting = true
	w.event(func(out *Effects) { w.beat(r, out) })
}

// beat passes a heartbeat to the group, and searches for topics if it asks for them.
func (w *world) beat(r *HeartbeatRequest, out *Effects) {
	if unsearched := w.g.Heartbeat(w.now, r, out); len(unsearched) > 0 {
		r.Found = Search(unsearched, w.topics, func(string) bool { return true })
		w.g.Heartbeat(w.now, r, out)
	}
}

func (c *client) forget() {
	c.id, c.epoch, c.uses, c.told = "", 0, nil, nil
	if c.classic != nil {
		c.classic.stable = false
	}
}

func (w *world) leave(c *client, epoch int32) {
	if c.id == "" || c.waiting {
		return
	}
	r := &HeartbeatRequest{MemberID: c.id, Epoch: epoch, InstanceID: c.instance}
	if c.instance == nil {
		r.Epoch = -1
	}
	w.note("%s leaves: %d", c.name, r.Epoch)
	id := c.id
	c.forget()
	if c.classic != nil {
		w.event(func(out *Effects) { w.g.Leave(w.now, &classic.LeaveRequest{MemberID: id}, out) })
		return
	}
	w.event(func(out *Effects) { w.g.Heartbeat(w.now, r, out) })
}

// event runs an event and takes its effects.
func (w *world) event(run func(*Effects)) {
	var out Effects
	run(&out)
	w.writes = append(w.writes, out.Writes...)
	for _, reply := range out.Replies {
		if reply.To == "delete" {
			continue
		}
		c := reply.To.(*client)
		w.note("%s %s: %+v", c.name, c.id, reply.Body)
		if !c.waiting {
			continue // of an earlier process
		}
		c.waiting = false
		switch body := reply.Body.(type) {
		case HeartbeatResult:
			w.answer(c, body)
		case classic.JoinResult:
			w.joined(c, body)
		case classic.SyncResult:
			w.synced(c, body)
		}
	}
}

func (w *world) answer(c *client, result HeartbeatResult) {
	switch refusal.Of(result.Err) {
	case nil:
		if result.MemberID != c.id {
			return
		}
		c.epoch, c.heard = result.Epoch, w.now
		if result.Assignment != nil {
			c.told = fromTopics(*result.Assignment)
			c.uses = sorted(slices.Concat(c.uses, c.told)) // it may give the others up later
		}
	case kerr.CoordinatorNotAvailable, kerr.GroupMaxSizeReached, kerr.UnreleasedInstanceID:
	default:
		c.forget()
	}
}

// complete ends the oldest write. One that fails may be in the log nevertheless.
func (w *world) complete(failed bool) {
	if len(w.writes) == 0 {
		return
	}
	write := w.writes[0]
	w.writes = w.writes[1:]
	var err error
	if failed {
		err = kerr.RequestTimedOut
	}
	if !failed || w.rng.IntN(2) == 0 {
		w.append(write.Records)
	}
	w.event(func(out *Effects) { write.Complete(w.now, err, out) })
}

// append adds records to the log, which Kafka 4 must be able to load.
func (w *world) append(added []Record) {
	for _, record := range added {
		if err := w.kafka4.Record(cluster.Offset(len(w.log)), record.Key, record.Value); err != nil {
			w.fail("Kafka 4: %v", err)
		}
		w.log = append(w.log, record)
	}
}

func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	if wake := w.g.Wake(); !wake.IsZero() && !wake.After(w.now) {
		w.event(func(out *Effects) { w.g.Tick(w.now, out) })
		if wake := w.g.Wake(); !wake.IsZero() && !wake.After(w.now) {
			w.fail("wakes again at %v", wake)
		}
	}
}

// replay makes the group of the log.
func (w *world) replay() *Group {
	var image Image
	for _, record := range w.log {
		key, err := records.DecodeKey(record.Key)
		if key.Kind == records.GroupKey {
			image.ReplayClassic(record.Value)
		} else if err == nil {
			err = image.Replay(&key, record.Value, 0)
		}
		if err != nil {
			w.fail("replay: %v", err)
		}
	}
	if !image.Exists() {
		if image.Remains() {
			w.append(image.Tombstones("g")) // as the classic group does
		}
		return New("g", &w.settings, offsets.New("g"))
	}
	return image.Restore("g", &w.settings, offsets.New("g"), false, w.now)
}

// takeOver continues with another coordinator, which has only the log. Requests in flight are lost.
func (w *world) takeOver() {
	w.note("another coordinator")
	for len(w.writes) > 0 && w.rng.IntN(3) > 0 {
		w.complete(false)
	}
	w.writes = nil
	for _, c := range w.clients {
		c.waiting = false
	}
	w.g = w.replay()
}

func (w *world) check() {
	owners := map[partition]*member{}
	for _, m := range w.g.inOrder() {
		for _, one := range slices.Concat(m.assigned, m.revoking) {
			if other := owners[one]; other != nil {
				w.fail("%v belongs to %s and %s", one, other.id, m.id)
			}
			owners[one] = m
		}
	}
	if !maps.Equal(owners, w.g.owners) {
		w.fail("owners: %v, want %v", w.g.owners, owners)
	}
	users := map[partition]*client{}
	for _, c := range w.clients {
		if m := w.g.members[c.id]; m == nil || w.now.Sub(c.heard) >= w.settings.SessionTimeout {
			continue // it has to rejoin, and its next heartbeat says so
		}
		for _, one := range c.uses {
			if other := users[one]; other != nil {
				w.fail("%s and %s use %v", other.name, c.name, one)
			}
			users[one] = c
		}
	}
}

// settle lets all clients behave, and expects that they reach the target.
func (w *world) settle() {
	for round := range 60 {
		for _, c := range w.clients {
			if c.uses = c.told; c.instance == nil || round > 15 {
				w.heartbeat(c)
			}
			for len(w.writes) > 0 {
				w.complete(false)
			}
			w.check()
		}
		w.pass(time.Second)
	}
	if state := w.g.State(); state != Stable {
		w.fail("state %v", state)
	}
	for _, m := range w.g.members {
		if !slices.Equal(m.assigned, m.target) {
			w.fail("%s has %v, not %v", m.id, m.assigned, m.target)
		}
	}
	for name, count := range w.topics.counts {
		id, _ := w.topics.Topic(name)
		for number := range count {
			if w.g.subscriptions()[name] != (w.g.owners[partition{id, int32(number)}] != nil) {
				w.fail("%s-%d: subscribed %v", name, number, w.g.subscriptions()[name])
			}
		}
	}
	if restored := w.replay(); !reflect.DeepEqual(restored.Describe(), w.g.Describe()) {
		w.fail("the log has %+v\nnot %+v", restored.Describe(), w.g.Describe())
	}
}

// TestRandomGroups checks that no partition ever has two owners, that the members reach the target,
// and that the log has the group as it is, whatever clients and coordinators do.
func TestRandomGroups(t *testing.T) {
	longtest.Slow(t)
	first, count := uint64(1), uint64(50)
	if longtest.Enabled() {
		first, count = longtest.Seed(t), 500
	}
	for seed := first; seed < first+count; seed++ {
		w := newWorld(t, seed)
		for range 400 {
			w.step()
		}
		w.settle()
	}
}

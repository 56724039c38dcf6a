package coordination

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// checker has the true state, and compares all members and clients with it.
type checker struct {
	w          *world
	leaders    map[uint64]*member    // by term
	votes      map[memberTerm]uint64 // whom a member voted for
	leadsSince map[uint64]time.Duration

	// The canonical log has the entries as the first member applied them. The machine applies it
	// from the beginning.
	log     map[uint64]*canonical
	last    uint64
	settled uint64 // last, as it was some time before the end
	machine *znode.Machine
	model   *treeModel
	term    uint64 // of the last batch

	writes   map[writeKey]*outcome
	sessions map[jute.SessionID]*sessionTruth
	clients  map[jute.SessionID]*session // as far as clients have learnt their ids
	changes  []change
	happen   map[change]bool
	nodes    map[string][]nodeState     // by path, ascending by zxid
	children map[string][]childrenState // likewise
	seen     jute.Zxid                  // the highest zxid that any client has seen

	leaderChangedAt time.Duration
}

type memberTerm struct {
	m    *member
	term uint64
}

// canonical is one applied entry with the state and the results after it.
type canonical struct {
	term     uint64
	data     []byte
	checksum uint64
	results  []appliedRequest
}

// appliedRequest is a request and its result, as far as members are compared.
type appliedRequest struct {
	kind       znode.Kind
	session    jute.SessionID
	xid        int32
	code       jute.Code
	zxid       jute.Zxid
	moved      bool
	skipped    bool
	closed     bool
	reply      string
	events     string
	generation uint64
}

func copyApplied(req *znode.Request, res *znode.Result) appliedRequest {
	a := appliedRequest{
		kind: req.Kind, session: res.Session, xid: req.Xid, code: res.Code, zxid: res.Zxid, moved: res.SessionMoved,
		skipped: res.Skipped, closed: res.ClosedSession, reply: string(res.Reply), generation: res.Generation,
	}
	var events []byte
	for _, e := range res.Events {
		events = append(append(events, byte('0'+e.Type)), e.Path...)
	}
	a.events = string(events)
	return a
}

type writeKey struct {
	session jute.SessionID
	xid     int32
}

// outcome is what became of a write.
type outcome struct {
	count int
	zxid  jute.Zxid
	code  jute.Code
	reply []byte
}

// sessionTruth is a session as the canonical log has it.
type sessionTruth struct {
	id         jute.SessionID
	live       bool
	generation uint64
	owner      znode.MemberID
	timeout    time.Duration
	attachedAt time.Duration
	connection int // of the last write applied
	place      int // how many of that connection's writes were applied
}

type change struct {
	zxid jute.Zxid
	t    jute.EventType
	path string
}

type nodeState struct {
	zxid   jute.Zxid
	exists bool
	data   string
	stat   jute.Stat
}

type childrenState struct {
	zxid  jute.Zxid
	names string
}

func newChecker(w *world) *checker {
	return &checker{
		w: w, leaders: map[uint64]*member{}, votes: map[memberTerm]uint64{}, leadsSince: map[uint64]time.Duration{},
		log: map[uint64]*canonical{}, machine: znode.New(), model: newTreeModel(w),
		writes: map[writeKey]*outcome{}, sessions: map[jute.SessionID]*sessionTruth{}, clients: map[jute.SessionID]*session{},
		happen: map[change]bool{}, nodes: map[string][]nodeState{}, children: map[string][]childrenState{},
	}
}

func (c *checker) leads(m *member, term uint64) {
	if before := c.leaders[term]; before != nil && before != m {
		c.w.Fail("one-leader-per-term", "%s and %s lead in term %d", before.name, m.name, term)
	}
	if c.leaders[term] == nil {
		c.leadsSince[term] = c.w.Now()
	}
	c.leaders[term] = m
	if !c.w.mayVote(m) {
		c.w.Fail("observer-votes", "%s leads in term %d, and is an observer", m.name, term)
	}
}

func (c *checker) voted(m *member, term, candidate uint64) {
	key := memberTerm{m, term}
	if before, ok := c.votes[key]; ok && before != candidate {
		c.w.Fail("one-vote-per-term", "%s voted for %d and for %d in term %d", m.name, before, candidate, term)
	}
	c.votes[key] = candidate
	if !c.w.mayVote(m) {
		c.w.Fail("observer-votes", "%s votes for %d in term %d, and is an observer", m.name, candidate, term)
	}
	if m.disk.struck {
		return
	}
	log, err := m.disk.withoutPower()
	if err != nil {
		c.w.Fail("durable-before-answer", "%s votes, and its disk has: %v", m.name, err)
	}
	hs, _, _ := log.InitialState()
	_ = log.Abandon()
	if hs.GetTerm() < term || hs.GetTerm() == term && hs.GetVote() != candidate {
		c.w.Fail("durable-before-answer", "%s votes for %d in term %d, and its disk has a vote for %d in term %d", m.name,
			candidate, term, hs.GetVote(), hs.GetTerm())
	}
}

// entryApplied is told of each entry that a member has applied, with its requests' results.
func (c *checker) entryApplied(m *member, results []appliedRequest) {
	before, _ := m.stepped.Applied()
	index := before + 1
	entries, err := m.stepped.Log().Entries(index, index+1, 1<<30)
	if err != nil && m.disk.struck {
		// The disk was damaged under the member's feet: another member's log must have it.
		for _, other := range c.w.members {
			if other != m && other.up && err != nil {
				entries, err = other.stepped.Log().Entries(index, index+1, 1<<30)
			}
		}
	}
	if err != nil || len(entries) != 1 {
		c.w.Fail("log-matching", "%s applies entry %d and its log has none: %v", m.name, index, err)
	}
	term, data := entries[0].GetTerm(), entries[0].GetData()
	known := c.log[index]
	switch {
	case known == nil && index <= c.last:
		c.w.Fail("log-matching", "%s applies entry %d, which changed nothing for others", m.name, index)
	case known == nil:
		known = c.apply(m, entries[0])
	case known.term != term || !bytes.Equal(known.data, data):
		c.w.Fail("log-matching", "%s applies at %d an entry of term %d with %d bytes, another member had one of term %d with %d bytes",
			m.name, index, term, len(data), known.term, len(known.data))
	}
	m.stepped.View(func(machine *znode.Machine) {
		if sum := machine.Checksum(); sum != known.checksum {
			c.w.Fail("identical-state", "%s has checksum %x after entry %d, the log gives %x", m.name, sum, index, known.checksum)
		}
	})
	if !slices.Equal(results, known.results) {
		c.w.Fail("identical-result", "%s gives other results for entry %d:\n%+v\nthe log gives\n%+v", m.name, index, results, known.results)
	}
}

// recovered compares a state that comes from a snapshot.
func (c *checker) recovered(m *member) {
	index, _ := m.stepped.Applied()
	if index == 0 {
		return
	}
	// The last entry with requests up to there.
	for index > 0 && c.log[index] == nil {
		index--
	}
	want := znode.New().Checksum()
	if index > 0 {
		want = c.log[index].checksum
	}
	m.stepped.View(func(machine *znode.Machine) {
		if sum := machine.Checksum(); sum != want {
			c.w.Fail("snapshot-state", "%s restored a state with checksum %x, after entry %d the log gives %x", m.name, sum, index, want)
		}
	})
	c.w.Counts["snapshots restored"]++
}

// apply adds an entry that no member had applied before.
func (c *checker) apply(m *member, entry *pb.Entry) *canonical {
	index, term, data := entry.GetIndex(), entry.GetTerm(), entry.GetData()
	c.w.Counts["entries"]++
	batch, _, err := ensemble.BatchOf(entry)
	if err != nil {
		c.w.Fail("log-matching", "entry %d cannot be decoded: %v", index, err)
	}
	if c.w.OneIn(24) {
		c.majorityHas(index, term)
	}
	before := c.machine.LastZxid()
	epoch := before >> 32
	if term > c.term {
		epoch++ // as with ZooKeeper's NEWLEADER
	}
	c.term = term
	k := &canonical{term: term, data: bytes.Clone(data)}
	next := c.machine.NextSequence(batch.Origin, batch.Incarnation)
	c.machine.Apply(term, &batch, func(i int, r *znode.Result) {
		req := &batch.Requests[i]
		if req.Kind == znode.KindExpire && batch.Origin != 0 {
			c.w.Fail("expiry-by-leader-only", "member %d asks for the end of session %x", batch.Origin, uint64(req.Session))
		}
		sequence := batch.FirstSequence + uint64(i)
		if batch.Origin != 0 && (batch.FirstSequence > next || sequence < next) {
			if !r.Skipped {
				c.w.Fail("applied-twice", "entry %d applies sequence %d of member %d, expected was %d", index, sequence, batch.Origin, next)
			}
			return
		}
		k.results = append(k.results, copyApplied(req, r))
		c.applied(m, index, req, r)
	})
	if after := c.machine.LastZxid(); after>>32 != epoch || after < before {
		c.w.Fail("zxid-epoch", "entry %d of term %d takes the last zxid from %x to %x", index, term, uint64(before), uint64(after))
	}
	k.checksum = c.machine.Checksum()
	c.log[index], c.last = k, index
	if c.w.OneIn(10) {
		c.model.compare(c.machine)
	}
	return k
}

// majorityHas looks at the disks as a power loss would leave them.
func (c *checker) majorityHas(index, term uint64) {
	have := map[znode.MemberID]bool{}
	for _, m := range c.w.members {
		if m.broken || m.disk.struck || m.disk.replaced {
			have[m.id] = true // it had the entry, or will never answer again
			continue
		}
		log, err := m.disk.withoutPower()
		if err != nil {
			c.w.Trace(m.name, "its disk, without power: %v", err)
			continue
		}
		first, _ := log.FirstIndex()
		last, _ := log.LastIndex()
		c.w.Trace(m.name, "its disk, without power: entries %d to %d", first, last)
		if got, err := log.Term(index); err == nil && got == term || index < first {
			have[m.id] = true
		}
		_ = log.Abandon()
	}
	// An entry can be committed by the majority of an earlier list than its own: that of the leader at the time.
	lists := slices.Collect(maps.Values(c.w.lists))
	if len(lists) == 0 {
		lists = []memberList{{seats: seatsOf(c.w.first)}}
	}
	if !slices.ContainsFunc(lists, func(l memberList) bool {
		return l.seats.majority(func(id znode.MemberID) bool { return have[id] })
	}) {
		c.w.Fail("majority-durable", "entry %d is applied, and only the members %v have it on disk", index, slices.Sorted(maps.Keys(have)))
	}
}

// applied follows one request that counts.
func (c *checker) applied(m *member, index uint64, req *znode.Request, r *znode.Result) {
	s := c.sessions[req.Session]
	switch req.Kind {
	case znode.KindCreateSession, znode.KindReattach:
		if r.Code != jute.OK || r.SessionMoved || r.Skipped {
			break
		}
		if s == nil {
			s = &sessionTruth{id: req.Session}
			c.sessions[req.Session] = s
		} else if !s.live {
			c.w.Fail("ended-session-acts", "session %x is attached after its end, at entry %d", uint64(req.Session), index)
		}
		s.live, s.generation, s.owner = true, r.Generation, r.Owner
		s.timeout, s.attachedAt = time.Duration(r.TimeoutMs)*time.Millisecond, c.w.Now()
	case znode.KindConnectionLost:
		if !r.Skipped && r.Code == jute.OK && (s == nil || !s.live || s.generation != req.Generation) {
			c.w.Fail("connection-lost-stale", "generation %d of session %x lost its connection, and that counts for %+v",
				req.Generation, uint64(req.Session), s)
		}
	case znode.KindOp, znode.KindCloseSession:
		c.write(index, s, req, r)
	case znode.KindMembers:
		c.w.listShown(string(req.Body))
	case znode.KindExpire:
		if r.ClosedSession {
			c.w.Counts["expiries"]++
			c.expiredInTime(s, req, c.term)
			c.expired(s, req)
		}
	}
	c.model.apply(req, r)
	if r.ClosedSession {
		if s == nil || !s.live {
			c.w.Fail("ended-session-acts", "session %x ends twice", uint64(req.Session))
		}
		s.live = false
	}
	for _, e := range r.Events {
		c.changed(e.Zxid, e.Type, e.Path)
	}
}

// write follows a client's write: once, in order, and none left out.
func (c *checker) write(index uint64, s *sessionTruth, req *znode.Request, r *znode.Result) {
	if r.SessionMoved || r.Code == jute.SessionExpired {
		return
	}
	if s == nil || !s.live {
		c.w.Fail("ended-session-acts", "session %x writes after its end, at entry %d: %+v", uint64(req.Session), index, r)
	}
	if req.Generation != s.generation {
		c.w.Fail("ended-session-acts", "generation %d of session %x writes at entry %d, it is at %d", req.Generation, uint64(req.Session), index, s.generation)
	}
	key := writeKey{req.Session, req.Xid}
	o := c.writes[key]
	if o == nil {
		o = &outcome{}
		c.writes[key] = o
	}
	o.count++
	if o.count > 1 {
		c.w.Fail("applied-twice", "write %d of session %x takes effect again at entry %d", req.Xid, uint64(req.Session), index)
	}
	o.zxid, o.code, o.reply = r.Zxid, r.Code, bytes.Clone(r.Reply)
	client := c.clients[req.Session]
	if client == nil {
		return
	}
	sent := client.sentOn[req.Xid]
	if sent == nil {
		c.w.Fail("fifo", "session %x writes %d, which it never sent", uint64(req.Session), req.Xid)
	}
	if sent.connection != s.connection {
		if sent.connection < s.connection {
			c.w.Fail("fifo", "write %d of session %x comes after writes of a later connection", req.Xid, uint64(req.Session))
		}
		s.connection, s.place = sent.connection, 0
	}
	if sent.place != s.place {
		c.w.Fail("fifo", "write %d of session %x is the %d. of its connection and the %d. applied", req.Xid, uint64(req.Session), sent.place+1, s.place+1)
	}
	s.place++
}

// expiredInTime holds the end of a session against what holds whatever happens: a new leader
// gives every session its time, from the beginning.
func (c *checker) expiredInTime(s *sessionTruth, req *znode.Request, term uint64) {
	if s == nil || req.Generation != s.generation {
		c.w.Fail("session-expired-early", "generation %d of session %x ends, and it is at %+v", req.Generation, uint64(req.Session), s)
	}
	had := c.w.Now() - max(c.leadsSince[term], s.attachedAt)
	if leader := c.leaders[term]; leader != nil { // a paused leader heard no client
		had -= leader.slept(c.w.Now()-had, c.w.config.tick+300*time.Millisecond)
	}
	if had < s.timeout*95/100 {
		c.w.Fail("session-expired-early", "session %x ends %v after its leader of term %d began, or after its attachment (timeout %v)",
			uint64(req.Session), had, term, s.timeout)
	}
}

// expired checks the end of a session that its client did not ask for.
func (c *checker) expired(s *sessionTruth, req *znode.Request) {
	w := c.w
	client := c.clients[req.Session]
	if client == nil || client.c.sess != client || client.c.conn == nil || client.c.conn.clientGone {
		return
	}
	k := client.c.conn
	leader := c.leaders[c.term]
	if k.attachedAt == 0 || leader == nil || w.Now() < client.c.muteTo {
		return
	}
	since := max(k.attachedAt, k.disturbedAt, k.m.disturbedAt, leader.disturbedAt, c.leaderChangedAt, client.c.muteTo)
	if w.config.slowMax > 20*time.Millisecond || w.config.dropOneIn > 0 {
		if !w.Calm {
			return // single frames that are late or lost are disturbance enough
		}
		since = max(since, w.config.duration)
	}
	if quiet := client.timeout*5/4 + 1200*time.Millisecond; w.Now()-since > quiet {
		w.Fail("session-expired-early", "session %x of %s ends, and was connected to %s undisturbed for %v (timeout %v, grace %v)",
			uint64(s.id), client.c.name, k.m.name, w.Now()-since, client.timeout, client.grace)
	}
}

// changed notes a change of the tree, with the state after the whole transaction.
func (c *checker) changed(zxid jute.Zxid, t jute.EventType, path string) {
	this := change{zxid, t, path}
	c.happen[this] = true
	c.changes = append(c.changes, this)
	if t == jute.EventChildrenChanged {
		names, _ := c.machine.Children(path)
		names = slices.Clone(names)
		slices.Sort(names)
		c.children[path] = append(c.children[path], childrenState{zxid, strings.Join(names, "/")})
		return
	}
	data, stat, exists := c.machine.GetData(path)
	c.nodes[path] = append(c.nodes[path], nodeState{zxid, exists, string(data), stat})
	if t == jute.EventCreated {
		c.children[path] = append(c.children[path], childrenState{zxid, ""})
	}
}

// stateAt is a node as of a zxid.
func (c *checker) stateAt(path string, zxid jute.Zxid) nodeState {
	states := c.nodes[path]
	n, _ := slices.BinarySearchFunc(states, zxid+1, func(s nodeState, z jute.Zxid) int { return cmp.Compare(s.zxid, z) })
	if n == 0 {
		return nodeState{}
	}
	return states[n-1]
}

func (c *checker) childrenAt(path string, zxid jute.Zxid) childrenState {
	states := c.children[path]
	n, _ := slices.BinarySearchFunc(states, zxid+1, func(s childrenState, z jute.Zxid) int { return cmp.Compare(s.zxid, z) })
	if n == 0 {
		return childrenState{}
	}
	return states[n-1]
}

func (c *checker) happened(zxid jute.Zxid, t jute.EventType, path string) bool {
	return c.happen[change{zxid, t, path}]
}

// changesUpTo is how many changes there are up to a zxid.
func (c *checker) changesUpTo(zxid jute.Zxid) int {
	n, _ := slices.BinarySearchFunc(c.changes, zxid+1, func(s change, z jute.Zxid) int { return cmp.Compare(s.zxid, z) })
	return n
}

// nextChange returns the next change that a watch must report, and moves watch.checked there.
func (c *checker) nextChange(key watchKey, watch *watch) (change, bool) {
	from := watch.checked
	if key.kind.once() {
		from = max(from, c.changesUpTo(watch.since))
	}
	for i := from; i < len(c.changes); i++ {
		if this := c.changes[i]; this.zxid > watch.since && key.matches(this.t, this.path) {
			watch.checked = i // nothing for it in between
			return this, true
		}
	}
	watch.checked = len(c.changes)
	return change{}, false
}

// missedSince reports whether setWatches at zxid must report a change since before.
func (c *checker) missedSince(key watchKey, before, zxid jute.Zxid) (must bool, why string) {
	state := c.stateAt(key.path, zxid)
	switch key.kind {
	case existWatch:
		return state.exists, "the node exists"
	case childWatch:
		if !state.exists {
			return true, "the node was deleted"
		}
		return c.childrenAt(key.path, zxid).zxid > before, "its children have changed"
	default:
		if !state.exists {
			return true, "the node was deleted"
		}
		return state.zxid > before, "its data has changed"
	}
}

func (c *checker) saw(zxid jute.Zxid) { c.seen = max(c.seen, zxid) }

func (c *checker) attached(s *session) {
	c.clients[s.id] = s
}

// refused is a session that a member says is over.
func (c *checker) refused(s *session) {
	if truth := c.sessions[s.id]; s.id != 0 && truth != nil && truth.live {
		c.w.Fail("live-session-refused", "session %x of %s is refused and lives", uint64(s.id), s.c.name)
	}
}

// written checks the answer to a write.
func (c *checker) written(client *client, r *request, h jute.ReplyHeader, body []byte) {
	o := c.writes[writeKey{client.sess.id, r.xid}]
	if h.Err == jute.SessionExpired && o == nil {
		return
	}
	if o == nil || o.zxid != h.Zxid || o.code != h.Err || h.Err == jute.OK && !bytes.Equal(o.reply, body) {
		c.w.Fail("acknowledged-lost", "%s was answered %v with zxid %x for write %d %s %s, the log has %+v", client.name,
			h.Err, uint64(h.Zxid), r.xid, r.op, r.path, o)
	}
	if o.zxid <= r.floor && h.Err == jute.OK {
		c.w.Fail("linearizable-writes", "write %d of %s has zxid %x, and %x had been seen before it was sent", r.xid,
			client.name, uint64(o.zxid), uint64(r.floor))
	}
}

// read checks the answer to a read.
func (c *checker) read(client *client, r *request, h jute.ReplyHeader, body []byte) {
	if h.Zxid < r.syncFloor {
		c.w.Fail("sync-read", "%s read %s at zxid %x after a sync, and %x had been seen before it", client.name, r.path, uint64(h.Zxid), uint64(r.syncFloor))
	}
	want := c.stateAt(r.path, h.Zxid)
	wrong := func(got any) {
		c.w.Fail("read-content", "%s read %s %s at zxid %x: %v %+v, the log gives %+v, children %+v",
			client.name, r.op, r.path, uint64(h.Zxid), h.Err, got, want, c.childrenAt(r.path, h.Zxid))
	}
	if want.exists != (h.Err == jute.OK) || h.Err != jute.OK && h.Err != jute.NoNode {
		wrong("")
	}
	if h.Err != jute.OK {
		return
	}
	d := jute.NewDecoder(body)
	switch r.op {
	case jute.OpGetData:
		var got jute.GetDataResponse
		got.Decode(&d)
		if string(got.Data) != want.data || got.Stat.Mzxid != want.stat.Mzxid || got.Stat.Version != want.stat.Version {
			wrong(got)
		}
	case jute.OpExists:
		var got jute.Stat
		got.Decode(&d)
		if got.Mzxid != want.stat.Mzxid || got.Czxid != want.stat.Czxid || got.EphemeralOwner != want.stat.EphemeralOwner {
			wrong(got)
		}
	case jute.OpGetChildren2:
		var got jute.GetChildren2Response
		got.Decode(&d)
		slices.Sort(got.Children)
		if strings.Join(got.Children, "/") != c.childrenAt(r.path, h.Zxid).names {
			wrong(got)
		}
	}
}

// stuckAfter is when a request that is not applied is stuck, while everything is well.
const stuckAfter = 2 * time.Second

// rememberPending notes the oldest request that waits at each member.
func (c *checker) rememberPending() {
	c.settled = c.last
	for _, m := range c.w.members {
		m.oldest = 0
		if m.up {
			if oldest, count := m.stepped.Pending(); count > 0 {
				m.oldest, m.oldestOf = oldest, m.life
			}
		}
	}
}

// final is what must hold when everything has been well for a while.
func (c *checker) final() {
	w := c.w
	c.model.compare(c.machine)
	for _, m := range w.members {
		if m.disk.struck {
			w.Counts["damaged"]++
		}
		if !m.up && m.list != nil && !m.retired {
			w.Fail("no-progress", "%s is down", m.name)
		}
	}
	for _, m := range w.running() {
		if oldest, count := m.stepped.Pending(); count > 0 && m.life == m.oldestOf && oldest == m.oldest {
			w.Fail("no-progress", "request %d of %s has waited for %v, and %d with it", oldest, m.name, stuckAfter, count)
		}
	}
	w.checkLists()
	for _, cl := range w.clients {
		if cl.sess == nil && !cl.waits || cl.sess != nil && (cl.conn == nil || cl.conn.attachedAt == 0) {
			w.Fail("no-progress", "%s is not connected: session %+v", cl.name, cl.sess)
		}
	}
	for _, cl := range w.clients {
		s := cl.sess
		ended := s != nil && !s.leaving && c.sessions[s.id] != nil && !c.sessions[s.id].live
		if ended && cl.conn.attachedAt > 0 && cl.conn.attachedAt < w.config.duration {
			w.Fail("ended-session-served", "%s is connected to %s with session %x, which has ended", cl.name, cl.conn.m.name, uint64(s.id))
		}
	}
	for _, m := range w.running() {
		index, _ := m.stepped.Applied()
		for index > 0 && c.log[index] == nil {
			index--
		}
		if index < c.settled {
			w.Fail("no-convergence", "%s has applied %d, others had %d %v ago", m.name, index, c.settled, stuckAfter)
		}
	}
	live := map[jute.SessionID]bool{}
	for _, cl := range w.clients {
		if cl.sess != nil {
			live[cl.sess.id] = true
		}
	}
	for id, s := range c.sessions {
		if s.live && !live[id] && c.silence(s) > s.timeout+expirySlack {
			w.Fail("session-lives-on", "session %x has had no client for %v (timeout %v)", uint64(id), c.silence(s), s.timeout)
		}
	}
}

// expirySlack is how long after its timeout a silent session may end: a new leader gives it its
// whole timeout again, and then the log takes time.
const expirySlack = 4 * time.Second

// silence is for how long a session has had no client while everything was well.
func (c *checker) silence(s *sessionTruth) time.Duration {
	since := max(c.w.config.duration, s.attachedAt)
	if client := c.clients[s.id]; client != nil {
		since = max(since, client.left)
	}
	return c.w.Now() - since
}

// hangs follows a member whose disk begins to hang. If it leads, another member has stored an entry
// that it could not, and a majority of the others is well, another member must lead before long.
func (c *checker) hangs(m *member) {
	w := c.w
	life, began := m.life, w.Now()
	leadsIn := func() uint64 {
		if m.life != life || !m.up || m.disturbedAt != began || w.Now() >= m.disk.hungTo || !m.stepped.Behind() {
			return 0
		}
		well := m.agreed().seats.majority(func(id znode.MemberID) bool {
			other := w.members[id-1]
			return other != m && other.up && !other.paused && other.disturbedAt < began && !w.network.isCut(m, other) && !w.network.isCut(other, m)
		})
		if leads, term := m.stepped.Leading(); leads && well {
			return term
		}
		return 0
	}
	var term uint64
	w.After(300*time.Millisecond, func() { term = leadsIn() })
	w.After(2300*time.Millisecond, func() {
		if term != 0 && leadsIn() == term {
			w.Fail("hung-leader", "%s leads in term %d, and its disk has not answered for %v", m.name, term, w.Now()-began)
		}
	})
}

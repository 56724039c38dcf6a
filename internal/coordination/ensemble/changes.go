package ensemble

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// changes keeps the members' lists the same, and lets the leader change the list. A change takes two
// entries of the log (joint consensus): between them, every decision needs a majority of both lists.
// Each leader continues the change that it finds.
//
// A change begins when a majority of the voters has a new configuration with the same list, or
// a client has ordered one, and that list is ready (awaited). Processes that are not on the list
// get the log as guests, so that they can be in sync before they count. DESIGN.md has the argument.
type changes struct {
	*consensus
	m         *Member
	reconfigs *reconfigs
	met       map[znode.MemberID]*introduction // of connected members
	// ownEnsemble is the first ensemble that has introduced itself while this member had no id, and so accepted any
	// stream. foreign are the members of others.
	ownEnsemble uint64
	foreign     map[znode.MemberID]bool
	// heard is the latest roster that another member has told. found: it, or the directory, has the
	// ensemble's list, and not only that of the configuration.
	heard *roster.Roster
	found bool

	desired desiredList
	served  bool      // this process has caught up once
	asked   time.Time // when a change was proposed
	warned  time.Time // that one has to wait
	// What this member has told when it introduced itself last, and when.
	told struct {
		roster *roster.Roster
		ready  bool
		at     time.Time
		// wasStuck: it has ever told NearlyStuck. All members need that, and its end, not only the leader.
		wasStuck bool
	}
}

// introduction is what a member says of itself when a stream begins, and when that changes.
type introduction struct {
	Self     roster.Peer `json:"self"`
	Ready    bool        `json:"ready"` // it has everything that it ever acknowledged, and can vote
	Ensemble uint64      `json:"ensemble,omitempty"`
	// Roster is the latest that it knows; nil: it does not know the ensemble yet.
	Roster *roster.Roster `json:"roster,omitempty"`
	Wish   desiredList    `json:"wish"`
	// Stored is how far its disk is.
	Stored stored      `json:"stored"`
	Held   *heldAnswer `json:"held,omitempty"`
	// CopiesFirst: the operator has told it to copy the state of a new ensemble (ErrCopyFirst).
	CopiesFirst bool `json:"copies_first,omitempty"`
	// NearlyStuck: its disk is full, and its reserve nearly used (fulldisk.go).
	NearlyStuck bool `json:"nearly_stuck,omitempty"`
	// Asks: the other member is to introduce itself, too.
	Asks bool `json:"asks,omitempty"`
}

// desiredList is the list of a member's configuration. It counts as long as the list on which the ensemble
// agreed is the one that the operator has seen: a member that was away, or whose configuration is
// older than a change, has no desired list.
type desiredList struct {
	List  []roster.Peer `json:"list,omitempty"`
	Since uint64        `json:"since"` // Listed of the roster at that time
	// New: the configuration has changed, and the member has not caught up with the ensemble since then.
	New bool `json:"new,omitempty"`
	// Order is the last reconfig whose list this member was started with. A reconfig leaves zoo.cfg alone, so
	// nothing else shows that a file is not older than the reconfig.
	Order uint64 `json:"order,omitempty"`
	// Contested: the member began alone, and another ensemble has claimed it since (claims.go).
	Contested bool `json:"contested,omitempty"`
}

// overruled is the Since of a desired list that counts against no list.
const overruled = ^uint64(0)

// changes reports whether the desired list is to replace the list of a roster.
func (w desiredList) changes(r *roster.Roster) bool { return w.Since == r.Listed && w.seconds(r) }

// seconds reports whether the desired list counts next to an equal one that changes the list. A member that has missed a
// change cannot be edited when the operator takes that change back: its file has the right lines already.
func (w desiredList) seconds(r *roster.Roster) bool {
	return !w.New && w.Since != overruled && (!r.Reconfigured() || w.Order == r.Order) && !roster.SameList(w.List, r.Members())
}

const (
	// changeRetry is how long a leader waits for a change that it has proposed. Raft drops one while
	// another is in progress.
	changeRetry = 200 * time.Millisecond
	// guestAbsenceMax is how long a guest may be away.
	guestAbsenceMax = 10 * time.Second
	introduceEvery  = time.Second
)

func appendJSON(dst []byte, t transport.FrameType, content any) []byte {
	data, err := json.Marshal(content)
	if err != nil {
		panic(err) // numbers and strings
	}
	start := len(dst)
	return transport.EndFrame(append(transport.BeginFrame(dst, t), data...), start)
}

func parseIntroduction(payload []byte, from znode.MemberID) (*introduction, error) {
	in := &introduction{}
	if len(payload) > roster.BytesMax {
		return nil, roster.ErrInvalid
	}
	if err := json.Unmarshal(payload, in); err != nil {
		return nil, err
	}
	if in.Self.ID != from {
		return nil, roster.ErrInvalid
	}
	if in.Roster != nil {
		if err := in.Roster.Check(); err != nil {
			return nil, err
		}
	}
	return in, (&roster.Roster{Peers: in.Wish.List}).Check()
}

// introduce tells a member that was just connected about this one. in has Held and Asks.
func (c *changes) introduce(to znode.MemberID, in introduction) {
	if !c.members.link(to).introduces {
		return
	}
	in.Ready, in.Wish, in.Stored, in.CopiesFirst = !c.m.lacksState.Load(), c.desired, c.stored(), c.m.copiesFirst
	in.NearlyStuck = c.log.NearlyStuck()
	in.Self, _ = (&roster.Roster{Peers: c.members.configured}).Find(c.members.self)
	if in.Ensemble = c.log.Ensemble(); in.Ensemble != 0 {
		in.Roster = c.members.roster()
	}
	c.m.carrier.Send(to, transport.EncodedFrame(appendJSON(nil, transport.FrameMembers, &in)))
}

// introduced handles another member's introduction.
func (c *changes) introduced(from znode.MemberID, in *introduction) {
	if c.foreign[from] = c.isForeign(in.Ensemble); c.foreign[from] {
		delete(c.met, from)
		return
	}
	c.met[from] = in
	c.members.announced.Store(from, in.Self.Address)
	if in.Held != nil {
		c.m.loop.recovery.held[from] = in.Held
	}
	c.hear(in.Roster)
	c.follow()
	c.reach()
	if in.Asks {
		c.introduce(from, introduction{})
	}
}

// isForeign reports whether an ensemble is another than the one that this member has joined, or is joining.
func (c *changes) isForeign(ensemble uint64) bool {
	if own := c.log.Ensemble(); own > wal.UnnamedEnsemble {
		c.ownEnsemble = own
	}
	if ensemble <= wal.UnnamedEnsemble {
		return false
	}
	c.ownEnsemble = cmp.Or(c.ownEnsemble, ensemble)
	return ensemble != c.ownEnsemble
}

// hear notes a roster that another member knows. A committed list is known to be so, whichever member tells it.
func (c *changes) hear(r *roster.Roster) {
	if r != nil && (c.heard == nil || r.Index > c.heard.Index) {
		c.heard = r
	}
}

// knows reports whether a member has introduced itself, if it does that at all.
func (c *changes) knows(id znode.MemberID) bool {
	return c.met[id] != nil || !c.members.link(id).introduces
}

// left forgets a member whose stream has ended.
func (c *changes) left(id znode.MemberID) { delete(c.met, id) }

// follow takes the latest roster, if another member knows a later one. A leader gets it from the log.
func (c *changes) follow() {
	r := c.members.roster()
	if c.heard == nil || c.leads() || c.heard.Index <= r.Index && (c.found || c.log.Ensemble() != 0) {
		return
	}
	c.found = true
	if heard := c.heard; heard.Index > r.Index || !roster.SameList(heard.Peers, r.Peers) {
		c.use(heard)
		c.m.runAsync(func() { c.m.keepRoster(heard, ".heard") })
	}
}

// arrives takes the roster that comes with a snapshot. Raft gets the present one.
func (c *changes) arrives(m *pb.Message) {
	if r, err := roster.Parse(m.GetSnapshot().GetData()); err == nil {
		c.hear(r)
		c.follow()
	}
	m.Snapshot.Data, m.Snapshot.Metadata.ConfState = nil, c.members.confState()
}

// committed takes the rosters of committed entries, before they are applied.
func (c *changes) committed(entries []*pb.Entry) {
	for _, e := range entries {
		if r := rosterOf(e); r != nil && r.Index > c.members.roster().Index {
			c.use(r)
		}
	}
}

// rosterOf is the roster in an entry; nil if it has none.
func rosterOf(e *pb.Entry) *roster.Roster {
	if e.GetType() != pb.EntryConfChangeV2 {
		return nil
	}
	change := &pb.ConfChangeV2{}
	if err := proto.Unmarshal(e.GetData(), change); err != nil {
		panic(raftFailure{"an entry with members: " + err.Error()})
	}
	r, err := roster.Parse(change.GetContext())
	if err != nil {
		panic(raftFailure{"an entry with members: " + err.Error()})
	}
	if r.Index = e.GetIndex(); r.Listed == listedHere {
		r.Listed = r.Index
	}
	return r
}

// listedHere is the Listed of a roster that changes the list, before its entry has an index.
const listedHere = ^uint64(0)

// use makes a roster the present one.
func (c *changes) use(r *roster.Roster) {
	c.switchRaft(r)
	c.members.agreed.Store(r)
	c.log.UseMembers(r.ConfState())
	c.m.entryVersion.Store(int32(c.members.entryVersion()))
	c.reach()
	c.m.announceList()
	c.reconfigs.check()
	c.m.loop.serving.resume()
	c.m.logger.Info("members of the ensemble", "list", r.String())
}

// tick introduces this member again if something has changed, and has the leader take the next step.
func (c *changes) tick() {
	c.tell()
	c.noteRoom()
	c.reconfigs.check()
	if !c.leads() || c.members.alone() || c.log.Ensemble() <= wal.UnnamedEnsemble || c.now.Sub(c.asked) < changeRetry {
		return
	}
	if c.applier.term.Load() < c.term || c.node.BasicStatus().Applied < c.members.roster().Index {
		return // an earlier change may not be applied
	}
	if next := c.next(); next != nil {
		c.propose(next)
	}
}

// tell introduces this member again after a change. It repeats that from time to time, because a frame
// is dropped if too many are queued.
func (c *changes) tell() {
	r, ready := c.members.roster(), !c.m.lacksState.Load()
	changed, late := r != c.told.roster || ready != c.told.ready, c.now.Sub(c.told.at) >= introduceEvery
	if !c.told.wasStuck && c.log.NearlyStuck() {
		c.told.wasStuck, changed = true, true
	}
	if !changed && !late {
		return
	}
	c.told.roster, c.told.ready, c.told.at = r, ready, c.now
	for _, id := range slices.Sorted(maps.Keys(c.members.links)) {
		if c.members.connected(id) && (changed || c.told.wasStuck || c.leader == 0 || id == c.leader) {
			c.introduce(id, introduction{Asks: c.leader == 0})
		}
	}
}

// caughtUp notes which list the ensemble has at the first time that this member serves after its
// configuration has changed. Until then, its desired list may be older than what it did not know.
func (c *changes) caughtUp() {
	if c.served {
		return
	}
	c.served = true
	r, before := c.members.roster(), c.desired
	if c.desired.New {
		c.desired.New, c.desired.Since = false, r.Listed
	}
	switch {
	case roster.SameList(c.desired.List, r.Members()):
		c.desired.Order = r.Order
	case c.desired.changes(r):
		c.m.logger.Warn("zoo.cfg has another list of members than the ensemble; it counts once a majority of the members have it",
			"ensemble", r.String())
	case r.Votes(c.members.self):
		c.m.logger.Warn("the server.N lines in zoo.cfg are out of date; copy them from /zookeeper/config, before more members get them",
			"ensemble", r.String())
	}
	c.reach()
	own := c.m.config.Peers[c.members.self]
	if listed, _ := r.Find(c.members.self); r.Order != 0 && listed.Address != "" && listed.Address != own &&
		transport.Reachable(own) && !r.Ended(c.members.self, own) {
		c.m.logger.Warn("/zookeeper/config has another address for this member than zoo.cfg; if it has moved, add it again with reconfig",
			"listed", listed.Address, "configured", own)
	}
	if !before.New && before.Order == c.desired.Order {
		return
	}
	c.told.roster = nil // tell the others
	c.storeDesiredList()
}

func (c *changes) storeDesiredList() {
	data := c.desired.encode()
	c.m.runAsync(func() {
		if err := c.log.StoreConfigured(data); err != nil {
			c.m.fail(fmt.Errorf("ensemble: cannot store the configured list of members: %w", err))
		}
	})
}

// awaitsOthers reports whether a server that was alone has been configured as one of several. It serves
// no client before they have joined: each of them may have been alone, with a state of its own.
func (c *changes) awaitsOthers() bool {
	return len(c.desired.List) > 1 && c.members.decidesAlone() && c.desired.changes(c.members.roster())
}

// joinsGrowingServer reports whether this member is the guest of such a server.
func (c *changes) joinsGrowingServer() bool {
	in, r := c.met[c.leader], c.members.roster()
	return in != nil && r.Listed == 0 && len(in.Wish.List) > 1 && len(r.Voters()) == 1 && (in.Wish.New || in.Wish.changes(r))
}

func (w desiredList) encode() []byte {
	data, err := json.Marshal(w)
	if err != nil {
		panic(err) // numbers and strings
	}
	return data
}

// reach has the transport connect to all members, and to those that want to join.
func (c *changes) reach() {
	if c.m.isUnnamed() {
		return
	}
	ids := slices.AppendSeq(c.members.ids(), maps.Keys(c.met))
	if !c.served || c.desired.changes(c.members.roster()) { // else the lines may name machines that have another use by now
		ids = append(ids, memberIDs(c.m.config.Peers)...)
	}
	addresses := map[znode.MemberID]string{}
	for _, id := range ids {
		if address := c.members.address(id); address != "" {
			addresses[id] = address
		} else if in := c.met[id]; in != nil {
			addresses[id] = in.Self.Address
		}
	}
	delete(addresses, c.members.self)
	c.m.carrier.Reach(addresses)
}

func (c *changes) propose(next *roster.Roster) {
	c.asked = c.now
	next.ShownMs = 0
	if completes := c.members.roster().Changing() || next.Listed == listedHere && !next.Changing(); completes && next.Order != 0 {
		next.ShownMs = c.m.loop.proposer.stamp()
	}
	change := &pb.ConfChangeV2{Context: next.Encode()}
	if !c.members.roster().Changing() {
		// What follows from the roster is applied. Raft only looks whether there is a change, or the end of one.
		change.Changes = differences(&pb.ConfState{}, next.ConfState().Voters, nil)
	}
	if err := c.node.ProposeConfChange(change); err != nil {
		c.m.logger.Debug("change of members not proposed", "error", err)
	}
}

// next is the next step; nil if there is nothing to do.
func (c *changes) next() *roster.Roster {
	r := c.members.roster()
	if r.Changing() {
		return c.end(r)
	}
	if c.hasOlderVersion() || c.m.loop.claims.contested() {
		return nil
	}
	if next := c.ordered(r); next != nil {
		return next
	}
	if list := c.wanted(r); list != nil {
		missing := c.awaited(list)
		if len(missing) == 0 {
			next := c.begin(r, list)
			next.ByLines = r.Order != 0
			return next
		}
		if c.now.Sub(c.warned) > waitingLogInterval {
			c.warned = c.now
			c.m.logger.Warn("the new list of members waits for members that lack the data", "missing", missing)
			c.handOverFor(missing, r)
		}
	}
	return c.withGuests(r)
}

// handOverFor lets a member with the new lines lead, if this one lacks them and does not reach a member that the change waits for. A
// leader that is to leave is never restarted, so it would neither dial that member nor let it in.
func (c *changes) handOverFor(missing []znode.MemberID, r *roster.Roster) {
	unknown := func(id znode.MemberID) bool { return !c.members.connected(id) && !r.Votes(id) }
	if c.desired.changes(r) || !slices.ContainsFunc(missing, unknown) {
		return
	}
	edited := slices.DeleteFunc(r.Voters(), func(id znode.MemberID) bool { return c.met[id] == nil || !c.met[id].Wish.changes(r) })
	if successor := c.successorOf(edited); successor != 0 {
		c.node.TransferLeader(uint64(successor))
	}
}

// hasOlderVersion reports whether a member may be of a version that does not know changes.
func (c *changes) hasOlderVersion() bool {
	return slices.ContainsFunc(c.members.ids(), func(id znode.MemberID) bool { return c.members.connected(id) && c.met[id] == nil })
}

// ordered is the first step of a client's reconfig; nil if none is due.
func (c *changes) ordered(r *roster.Roster) *roster.Roster {
	if !c.reconfigs.taken.open {
		return nil
	}
	o := c.reconfigs.due(len(c.awaited(c.reconfigs.taken.List)) == 0)
	if o == nil {
		return nil
	}
	next := c.begin(r, o.List)
	retired := slices.Concat(r.Retired, o.Retired)
	next.Order, next.Retired = o.ID, retired[max(0, len(retired)-retiredMax):]
	return next
}

// begin is the roster in which both lists count. Members that leave the list remain as guests.
func (c *changes) begin(r *roster.Roster, list []roster.Peer) *roster.Roster {
	next := &roster.Roster{Listed: listedHere, Peers: slices.Clone(list), Order: r.Order, Retired: r.Retired}
	for _, p := range r.Peers {
		if _, stays := next.Find(p.ID); !stays && (p.ID == c.members.self || c.members.connected(p.ID)) {
			p.Role = roster.Guest
			next.Peers = append(next.Peers, p)
		}
	}
	slices.SortFunc(next.Peers, roster.ByID)
	if before := roster.ElectorateOf(r.Peers); !slices.Equal(before, roster.ElectorateOf(next.Peers)) {
		next.BeginChange(before)
	}
	return next
}

// end is the roster after a change. A leader that is not on the list hands over first.
func (c *changes) end(r *roster.Roster) *roster.Roster {
	if p, _ := r.Find(c.members.self); p.Role != roster.Voter {
		if successor := c.successorOf(r.Voters()); successor != 0 {
			c.asked = c.now
			c.node.TransferLeader(uint64(successor))
			return nil
		}
	}
	next := *r
	next.Before, next.SeatsBefore = nil, nil
	return &next
}

func (c *changes) successorOf(voters []znode.MemberID) (best znode.MemberID) {
	inSync := c.inSync()
	for _, id := range voters {
		if id != c.members.self && inSync(id) {
			return id
		}
	}
	return 0
}

// withGuests is the roster with the processes that are not on the list: those that have come, without
// those that have left. nil: there is no change.
func (c *changes) withGuests(r *roster.Roster) *roster.Roster {
	next := *r
	next.Peers = slices.DeleteFunc(slices.Clone(r.Peers), func(p roster.Peer) bool {
		l := c.members.link(p.ID)
		return p.Role == roster.Guest && !l.out && l.in == 0 && c.now.Sub(l.lostAt) > guestAbsenceMax
	})
	for id, in := range c.met {
		if _, known := r.Find(id); !known && c.members.connected(id) {
			p := in.Self
			if invited, found := c.members.invited.Load().Find(id); found {
				p = invited // its own line may not have the name in its certificate
			}
			p.Role = roster.Guest
			next.Peers = append(next.Peers, p)
		}
	}
	if slices.Equal(next.Peers, r.Peers) {
		return nil
	}
	slices.SortFunc(next.Peers, roster.ByID)
	return &next
}

// awaited returns the voters of a list for which the change to it waits. A majority of the list must be in sync, and so
// must each member that gets a vote. One that still copies would count and could not vote. It needs a leader to
// finish, so the loss of another member could stop the ensemble until that one returns.
func (c *changes) awaited(list []roster.Peer) []znode.MemberID {
	voters, inSync := roster.ElectorateOf(list), c.inSync()
	missing := slices.DeleteFunc(voters.IDs(), inSync)
	if voters.Majority(inSync) {
		return slices.DeleteFunc(missing, c.members.votes)
	}
	return missing
}

// inSync returns a function that reports whether a member has the log and can vote.
func (c *changes) inSync() func(znode.MemberID) bool {
	synced := map[znode.MemberID]bool{c.members.self: true}
	least := c.members.roster().Index
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		in := c.met[znode.MemberID(id)]
		upToDate := p.State == trackerReplicate && p.RecentActive && p.Match >= least
		if in != nil && in.Ready && upToDate {
			synced[znode.MemberID(id)] = true
		}
	})
	return func(id znode.MemberID) bool { return synced[id] }
}

// wanted is the list that a majority of the voters desires, nil if there is none.
func (c *changes) wanted(r *roster.Roster) []roster.Peer {
	lists := map[znode.MemberID]desiredList{}
	for _, id := range r.Voters() {
		w := c.desired
		if id != c.members.self {
			if c.met[id] == nil {
				continue
			}
			w = c.met[id].Wish
		}
		if w.seconds(r) {
			lists[id] = w
		}
	}
	for _, id := range r.Voters() {
		list := lists[id].List
		agree := func(id znode.MemberID) bool { return roster.SameList(list, lists[id].List) }
		if len(list) > 0 && lists[id].changes(r) && roster.ElectorateOf(r.Peers).Majority(agree) {
			return c.completeList(list, lists)
		}
	}
	return nil
}

// completeList takes the address of each member from a configuration that has one which others can use.
// A member's own may say that it listens on all interfaces.
func (c *changes) completeList(list []roster.Peer, lists map[znode.MemberID]desiredList) []roster.Peer {
	list = slices.Clone(list)
	for i := range list {
		for _, id := range slices.Sorted(maps.Keys(lists)) {
			w := lists[id].List
			if roster.SameList(w, list) && !transport.Reachable(list[i].Address) && transport.Reachable(w[i].Address) {
				list[i] = w[i]
			}
		}
	}
	return list
}

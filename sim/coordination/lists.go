package coordination

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/sim/engine"
)

// listed is one member in the configuration of another.
type listed struct {
	id       znode.MemberID
	observes bool
	seat     memberlist.Seat
}

// memberList is a list of members on which the ensemble has agreed.
type memberList struct {
	voters, before     []znode.MemberID
	seats, seatsBefore seats
}

func (l memberList) votes(id znode.MemberID) bool {
	return slices.Contains(l.voters, id) || slices.Contains(l.before, id)
}

// firstList returns what the ensemble begins with.
func (w *world) firstList() (list []listed) {
	for i := range w.config.members + w.config.observers {
		list = append(list, listed{id: znode.MemberID(i + 1), observes: i >= w.config.members})
	}
	w.divide(list, rand.New(rand.NewPCG(w.Seed, 0x5ea75)))
	return list
}

// configured is what a member's configuration says of the members.
func (m *member) configured() *ensemble.Config {
	config := &ensemble.Config{ID: m.id, Dir: dataDir, Peers: map[znode.MemberID]string{}, Seats: seats{}, Joinable: m.w.config.reconfig}
	for _, l := range m.list {
		config.Peers[l.id] = ""
		if l.observes {
			config.Observers = append(config.Observers, l.id)
		}
		if l.seat.Group != "" {
			config.Seats[l.id] = l.seat
		}
	}
	return config
}

// agreed is the list that a member uses.
func (m *member) agreed() memberList {
	index, voters, before := m.stepped.MemberList()
	list := memberList{voters: voters, before: before}
	list.seats, list.seatsBefore = m.stepped.Seats()
	if _, known := m.w.lists[index]; !known && (index > 0 || m.joined) {
		m.w.checkStep(index, list)
		m.w.checkPlanned(index, list)
		m.w.checkNewVoters(index, list)
		m.w.lists[index] = list
		m.w.Counts["lists"]++
	}
	return list
}

// checkStep checks that a new list needs a majority of the voters of the one before. The first list is left
// out: members that join have their own.
func (w *world) checkStep(index uint64, list memberList) {
	last := uint64(0)
	for known := range w.lists {
		last = max(last, known)
	}
	if old := w.lists[last].seats; last > 0 && last < index && !maps.Equal(old, list.seats) && !maps.Equal(old, list.seatsBefore) {
		w.Fail("two-majorities", "the list of entry %d (%+v) decides without the voters %v", index, list, old)
	}
}

// checkNewVoters checks that a change gives a vote only to members that have the state, or have lost it to a fault.
func (w *world) checkNewVoters(index uint64, list memberList) {
	for _, id := range list.voters {
		m := w.members[id-1]
		added, lostState := len(list.before) > 0 && !slices.Contains(list.before, id), m.disk.damaged || m.disk.replaced
		if added && !lostState && (!m.joined || m.copies()) {
			w.Fail("vote-without-state", "the list of entry %d gives a vote to %s, which has not copied the state", index, m.name)
		}
	}
}

// mayVote reports whether a member votes in a list that its process has known, or that is later: another
// member may know that.
func (w *world) mayVote(m *member) bool {
	if m.agreed().votes(m.id) {
		return true
	}
	for index, list := range w.lists {
		if index >= m.firstList && list.votes(m.id) {
			return true
		}
	}
	return false
}

// latest is the latest list that any member uses.
func (w *world) latest() memberList {
	latest := uint64(0)
	for index := range w.lists {
		latest = max(latest, index)
	}
	return w.lists[latest]
}

// fewVoters reports whether the ensemble cannot lose the state of a member.
func (w *world) fewVoters() bool {
	few := seatsOf(w.first).needOne() || w.shrinks
	for _, list := range w.lists {
		few = few || list.seats.needOne()
	}
	return few
}

// copies reports whether a member does not have the state yet: it is new, or the ensemble began without it.
func (m *member) copies() bool {
	mark, err := wal.ReadRecovery(m.disk.mem, dataDir)
	return mark != nil || err != nil
}

// changeMembers is what an operator does: the new members start with a new list, and the old ones
// restart with it. A majority of the old list is on the new one. Members that are not on
// it are left as they are. In some runs the operator uses reconfig instead.
func (w *world) changeMembers(a engine.Action) {
	rng := a.Rand()
	old := slices.IndexFunc(w.members, func(m *member) bool { return m.list != nil && m.up })
	if old < 0 || w.Now() > w.config.duration-time.Second || slices.ContainsFunc(w.members, func(m *member) bool {
		hidden := m.disk.damaged && !m.disk.replaced // with a new member that still copies, two would lack their state
		return hidden || m.list != nil && !m.joined && w.config.members > 1
	}) {
		return
	}
	if w.config.reconfig {
		w.reconfigure(a)
		return
	}
	voters := w.latest().voters
	if len(voters) == 0 {
		voters = []znode.MemberID{1}
	}
	stay := rng.Perm(len(voters))[:len(voters)/2+1]
	var list []listed
	for i, m := range w.members {
		at := slices.Index(voters, m.id)
		switch {
		case at >= 0 && (slices.Contains(stay, at) || rng.IntN(2) == 0):
			list = append(list, listed{id: m.id})
		case at < 0 && (rng.IntN(2) == 0 || i == len(w.members)-1 && len(list) < 2):
			list = append(list, listed{id: m.id, observes: rng.IntN(5) == 0})
		}
	}
	if w.divide(list, rng); len(list) < 2 || !w.mayConfigure(list) {
		return
	}
	w.Trace("operator", "configures %v", list)
	w.Counts["changes"]++
	w.follow(list, a, rng)
}

// retire stops the members that do not vote any longer: the rest must get along without them.
func (w *world) retire() {
	latest := w.latest()
	if w.config.spare == 0 || len(latest.voters) == 0 || len(latest.before) > 0 { // a server that stayed alone has no list
		return
	}
	for _, m := range w.members {
		if m.list != nil && !latest.votes(m.id) && w.OneIn(2) {
			m.retired = true
			m.die(false, "is not needed any longer")
		}
	}
}

// checkLists checks that all members have arrived at the same list, and that no change is left unfinished.
func (w *world) checkLists() {
	running := w.running()
	if w.config.spare == 0 || len(running) == 0 {
		return
	}
	latest, _, _ := running[0].stepped.MemberList()
	for _, m := range running {
		index, voters, before := m.stepped.MemberList()
		if index != latest || len(before) > 0 {
			w.Fail("lists-differ", "%s has the list of entry %d (voters %v, before %v), and %s that of entry %d", m.name,
				index, voters, before, running[0].name, latest)
		}
	}
}

// running are the members whose processes run.
func (w *world) running() []*member {
	return slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return !m.up })
}

package coordination

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/sim/engine"
)

// initLimit is that of the members, in ticks.
const initLimit = 10

// pace is how long the operator takes for a step: sometimes longer than initLimit.
func pace(rng *rand.Rand, a engine.Action) time.Duration {
	if rng.IntN(4) == 0 {
		return engine.Between(rng, time.Second, 3*time.Second)
	}
	return engine.Between(rng, a.For/4, a.For)
}

// follow does the manual's steps for a list, in any order: each member on it starts, or restarts. Some files are
// edited at the beginning, so that any restart finds them.
func (w *world) follow(list []listed, a engine.Action, rng *rand.Rand) {
	at, newFirst := time.Duration(0), rng.IntN(2) == 0
	slowly := w.config.routine == growSlowly
	if slowly {
		at, newFirst = initLimit*w.config.tick+500*time.Millisecond, true
	}
	for _, i := range rng.Perm(len(w.members)) {
		m := w.members[i]
		switch {
		case !isOn(list, m.id):
			continue
		case m.list == nil && newFirst:
			m.list = list
			m.start()
			continue
		case m.list != nil && rng.IntN(3) == 0 && !slowly:
			m.list = list
		}
		at += pace(rng, a)
		w.At(min(w.Now()+at, w.config.duration), func() {
			m.list = list
			m.resume() // a paused process would not stop
			m.stop(w.Between(0, 100*time.Millisecond))
			m.start()
		})
	}
}

func isOn(list []listed, id znode.MemberID) bool {
	return slices.ContainsFunc(list, func(l listed) bool { return l.id == id })
}

// replaceSoon sometimes replaces the disk of a member of a list, while the change to that list is under way.
func (w *world) replaceSoon(list []listed, after time.Duration, rng *rand.Rand) {
	if rng.IntN(2) == 0 {
		a := engine.Action{Who: int(list[rng.IntN(len(list))].id - 1), For: engine.Between(rng, 0, 100*time.Millisecond), Seed: rng.Uint64()}
		w.At(min(w.Now()+after+engine.Between(rng, 0, 100*time.Millisecond), w.config.duration-time.Millisecond), func() { w.replaceDisk(a) })
	}
}

// survivesEmptyDisk reports whether the ensemble gets along with an empty disk, also if it has only two voters, or has
// grown from one.
func (w *world) survivesEmptyDisk() bool {
	latest := w.latest()
	if w.config.groups || w.oneVoter || len(latest.voters) < 2 || len(latest.before) == 1 {
		return false
	}
	return w.config.members > 1 || !slices.ContainsFunc(w.members, func(m *member) bool { return m.list != nil && !m.knowsOthers })
}

// keepNote follows what a member notes of its list, on another disk than its data.
func (m *member) keepNote() {
	index, voters, before := m.stepped.MemberList()
	if m.joined && index != m.notedAt {
		m.note, _ = m.stepped.Note()
		m.notedAt, m.knowsOthers = index, len(voters) > 1 && len(before) != 1
	}
}

// checkEnsemble compares a member's ensemble with that of the first one that has joined any.
func (w *world) checkEnsemble(m *member) {
	leads, _ := m.stepped.Leading()
	index, voters, _ := m.stepped.MemberList()
	switch id := m.stepped.Log().Ensemble(); {
	case leads && id == 0 && index == 0 && w.config.members == 1 && (m.index > 0 || m.disk.replaced && len(voters) == 1):
		w.Fail("second-ensemble", "%s leads an ensemble without the data of the first server", m.name)
	case w.ensemble == 0 && id != 0 && w.config.members == 1 && m.index > 0 && !m.copies():
		w.Fail("second-ensemble", "%s has ensemble %x, and the single server does not", m.name, id)
	case w.ensemble == 0:
		w.ensemble = id
	case id != 0 && id != w.ensemble:
		w.Fail("second-ensemble", "%s belongs to ensemble %x, others to %x", m.name, id, w.ensemble)
	}
}

// checkPlanned checks that a list does not return by an old file: it must be that of an open reconfig, or at least
// as recent as the last one that has taken effect.
func (w *world) checkPlanned(index uint64, list memberList) {
	r := &w.reconfigs
	if !w.config.reconfig || r.lastShown == 0 || len(list.before) == 0 {
		return
	}
	for number, plan := range r.plans {
		if maps.Equal(plan.seats, list.seats) && (number+1 >= r.lastShown || plan.open > 0) {
			return
		}
	}
	w.Fail("reconfig-undone", "entry %d returns to the voters %v, after the reconfig of plan %d", index, list.voters, r.lastShown)
}

// heardFrom notes a frame that arrives at a member.
func (m *member) heardFrom(from *member, label string) {
	m.heard[from.id] = m.w.Now()
	if label == "MsgHeartbeat" || label == "MsgApp" || label == "MsgSnap" {
		m.ledAt = m.w.Now()
	}
}

// noteMajority notes the time if this member leads, and has heard from a majority.
func (m *member) noteMajority() {
	recent := func(id znode.MemberID) bool { return id == m.id || m.w.Now()-m.heard[id] < 400*time.Millisecond }
	if m.leads && m.agreed().seats.majority(recent) {
		m.ledAt = m.w.Now()
	}
}

// leaderless is how long a member has run without evidence of a leader that has a majority.
func (m *member) leaderless() time.Duration {
	m.noteMajority()
	return m.w.Now() - m.ledAt - m.slept(m.ledAt, 0)
}

// checkServing is called with each tick.
func (m *member) checkServing() {
	if without := m.leaderless(); without > 3*time.Second && m.stepped.Serving() {
		m.w.Fail("served-without-leader", "%s serves, and has had no leader for %v", m.name, without)
	}
}

// checkPing looks at what a member sends to a client: an answer to a ping says that the session lives.
func (k *connection) checkPing(data []byte) {
	s := k.c.sess
	if s == nil || k.c.conn != k || k.attachedAt == 0 || len(data) != 20 || int32(binary.BigEndian.Uint32(data[4:])) != jute.XidPing {
		return
	}
	if without := k.m.leaderless(); without > max(s.timeout, 500*time.Millisecond)*11/10+200*time.Millisecond {
		k.w.Fail("served-without-leader", "%s answers a ping of %s (timeout %v) after %v without a leader", k.m.name, k.c.name, s.timeout, without)
	}
}

package coordination

import (
	"time"

	"understudy/sim/engine"
)

// World simulates ensembles of members.
var World = engine.World{
	Name: "coordination",
	Draw: draw,
	Live: func(r *engine.Run) { newWorld(r).live() },
}

// world is one simulated ensemble and its clients.
type world struct {
	*engine.Run
	config config

	members []*member
	clients []*client
	network *network
	check   *checker
	slowTo  time.Duration // until then, many frames take long

	first     []listed // the ensemble begins with it
	shrinks   bool     // the operator has configured a list that needs one of its voters
	oneVoter  bool     // ... or that has only one
	ensemble  uint64   // its id
	reconfigs reconfigs
	lists     map[uint64]memberList // that members have used, by the entry that made them
}

func newWorld(r *engine.Run) *world {
	w := &world{Run: r, config: drawConfig(r.Seed, r.Scale), lists: map[uint64]memberList{}}
	w.reconfigs.planOf = map[string]int{}
	w.Trace("config", "%+v", w.config)
	w.check = newChecker(w)
	w.network = newNetwork(w)
	w.first = w.firstList()
	for i := range len(w.first) + w.config.spare {
		w.members = append(w.members, newMember(w, i))
		if i < len(w.first) {
			w.members[i].list = w.first
		}
	}
	for i := range w.config.clients {
		w.clients = append(w.clients, newClient(w, i))
	}
	return w
}

// live is a run: a time with faults, and a time in which the ensemble must recover.
func (w *world) live() {
	defer func() {
		for _, m := range w.members {
			m.release()
		}
	}()
	for _, m := range w.members {
		w.After(w.Between(0, 20*time.Millisecond), func() { m.start() })
	}
	for _, c := range w.clients {
		w.After(w.Between(0, 300*time.Millisecond), func() { c.begin() })
	}
	for _, a := range w.Schedule {
		w.At(a.At, func() { w.perform(a) })
	}
	w.Advance(w.config.duration, nil)
	w.heal()
	w.After(w.config.recovery/3, w.retire)
	w.Advance(w.config.duration+w.config.recovery-stuckAfter, nil)
	w.check.rememberPending()
	w.Advance(w.config.duration+w.config.recovery, nil)
	w.check.final()
}

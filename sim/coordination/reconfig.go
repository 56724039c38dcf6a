package coordination

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/sim/engine"
)

// reconfigs are the changes of the members that clients have ordered. The host in the lines of a list
// identifies its order.
type reconfigs struct {
	count          int
	shown, refused []string
	plans          []*plan
	planOf         map[string]int // by host, from 1
	lastShown      int            // the plan of the last one that has taken effect
}

// plan is a list that the operator wants.
type plan struct {
	seats seats
	open  int // orders that may still take effect
}

// reconfigure orders any list at any member, several times, as an impatient operator does. The list need
// not have a member in common with the old one. New members start first.
func (w *world) reconfigure(a engine.Action) {
	rng := a.Rand()
	var chosen []listed
	for _, i := range rng.Perm(len(w.members))[:2+rng.IntN(4)] {
		m := w.members[i]
		chosen = append(chosen, listed{id: m.id, observes: len(chosen) >= 3 && rng.IntN(3) == 0})
		if m.list == nil {
			m.list = append(slices.Clone(w.first), listed{id: m.id})
			m.start()
		}
	}
	slices.SortFunc(chosen, func(a, b listed) int { return cmp.Compare(a.id, b.id) })
	if w.divide(chosen, rng); !w.mayConfigure(chosen) {
		return
	}
	w.reconfigs.plans = append(w.reconfigs.plans, &plan{seats: seatsOf(chosen)})
	number := len(w.reconfigs.plans)
	// Editing the files is the manual's first step; a later reconfig may outdate it before any restart. Files that
	// name only empty voters would describe the first start of another ensemble.
	namesData := slices.ContainsFunc(chosen, func(l listed) bool { return !l.observes && w.members[l.id-1].joined })
	if rng.IntN(2) == 0 && w.config.routine == "" && namesData {
		for _, l := range chosen {
			w.members[l.id-1].list = chosen
		}
	}
	for i := range 4 {
		m, after := w.members[rng.IntN(len(w.members))], engine.Between(rng, 0, a.For)
		if i == 3 {
			m = w.members[0] // also a single server's
			w.replaceSoon(chosen, after, rng)
		}
		w.After(after, func() { m.step("reconfig", func() { m.order(chosen, number) }) })
	}
}

func (m *member) order(list []listed, number int) {
	w := m.w
	if w.Now() > w.config.duration-time.Second || !m.stepped.Serving() {
		return
	}
	w.reconfigs.count++
	host := fmt.Sprint("order", w.reconfigs.count)
	plan := w.reconfigs.plans[number-1]
	plan.open++
	w.reconfigs.planOf[host] = number
	var peers []roster.Peer
	for _, l := range list {
		p := roster.Peer{ID: l.id, Role: roster.Voter, Line: host + ":1:2", Seat: l.seat}
		if l.observes {
			p.Role = roster.Observer
		}
		peers = append(peers, p)
	}
	w.Trace(m.name, "gives %s: %v", host, list)
	m.stepped.Reconfigure(m.stepped.Members(), peers, func(err error) {
		w.Trace(m.name, "%s: %v", host, err)
		if errors.Is(err, ensemble.ErrOutcomeUnknown) {
			return
		}
		if shown := slices.Contains(w.reconfigs.shown, host); shown != (err == nil) {
			w.After(0, func() { // the raft loop would take the failure for its own
				w.Fail("reconfig-answer", "%s is answered with %v; it has taken effect: %v", host, err, shown)
			})
		}
		if err != nil {
			plan.open--
			w.reconfigs.refused = append(w.reconfigs.refused, host)
		}
	})
}

// listShown follows a list that is written into /zookeeper/config.
func (w *world) listShown(lines string) {
	_, line, ordered := strings.Cut(lines, "=")
	if !ordered || !strings.HasPrefix(line, "order") {
		return
	}
	host, _, _ := strings.Cut(line, ":")
	if slices.Contains(w.reconfigs.refused, host) || slices.Contains(w.reconfigs.shown, host) {
		w.Fail("reconfig-answer", "%s takes effect twice, or after it was refused", host)
	}
	w.reconfigs.shown = append(w.reconfigs.shown, host)
	w.reconfigs.lastShown = w.reconfigs.planOf[host]
	w.reconfigs.plans[w.reconfigs.lastShown-1].open--
	w.Counts["reconfigs"]++
}

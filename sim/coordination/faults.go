package coordination

import (
	"slices"
	"time"

	"understudy/sim/engine"
)

// faults is everything that can happen in a run. An action names members and clients by numbers
// that are larger than their count; member and client find out whom it means.
var faults = engine.Faults[*world]{
	// A client does an operation.
	{Kind: "op", Longest: time.Second, Do: func(w *world, a engine.Action) { w.client(a).operate(a.Seed) }},

	// Processes.
	{Kind: "kill", Weight: 4, Longest: 1500 * time.Millisecond, Do: (*world).kill},
	// Bounce restarts a member before the others have forgotten its requests.
	{Kind: "bounce", Weight: 3, Longest: 40 * time.Millisecond, Do: (*world).kill},
	{Kind: "kill-in-disk", Weight: 4, Longest: 800 * time.Millisecond, Do: func(w *world, a engine.Action) { w.member(a).disk.dieSoon(a.Seed, false) }},
	{Kind: "power", Weight: 4, Longest: 1500 * time.Millisecond, Do: func(w *world, a engine.Action) {
		w.member(a).die(true, "lost power")
		w.member(a).restartAfter(a.For)
	}},
	{Kind: "power-in-disk", Weight: 4, Longest: 800 * time.Millisecond, Do: func(w *world, a engine.Action) { w.member(a).disk.dieSoon(a.Seed, true) }},
	{Kind: "blackout", Weight: 2, Longest: 800 * time.Millisecond, Do: func(w *world, a engine.Action) {
		for _, m := range w.members {
			m.die(true, "lost power with all")
			m.restartAfter(w.Between(0, a.For))
		}
	}},
	// All members restart, one soon after the other.
	{Kind: "restart-all", Every: 3 * time.Second, Longest: time.Second, Do: (*world).restartAll},
	{Kind: "pause", Weight: 4, Longest: 2500 * time.Millisecond, Do: func(w *world, a engine.Action) { w.member(a).pause(a.For) }},

	// The network between members.
	{Kind: "cut", Weight: 4, Longest: 2500 * time.Millisecond, Do: func(w *world, a engine.Action) {
		m, other := w.member(a), w.other(a)
		if m == other {
			return
		}
		w.network.cutFor(m, other, a.For)
		if a.Seed%2 == 0 {
			w.network.cutFor(other, m, a.For)
		}
	}},
	{Kind: "isolate", Weight: 4, Longest: 4 * time.Second, Do: (*world).isolate},
	{Kind: "break-stream", Weight: 3, Longest: time.Second, Do: func(w *world, a engine.Action) {
		if s := w.network.streams[pair{w.member(a).index, w.other(a).index}]; s != nil {
			w.network.breakStream(s)
		}
	}},
	{Kind: "stop", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) { w.member(a).stop(a.For) }},

	// Disks.
	{Kind: "fail-sync", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) {
		w.member(a).disk.failSyncs = 1
		w.member(a).disturbed()
	}},
	{Kind: "disk-full", Weight: 1, Longest: time.Second, Do: func(w *world, a engine.Action) {
		w.member(a).disk.fullTo = w.Now() + a.For
		w.member(a).disturbed()
	}},
	{Kind: "slow-disk", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) {
		w.member(a).disk.slowTo = w.Now() + a.For
		w.member(a).disturbed()
	}},
	{Kind: "hang-disk", Weight: 2, Longest: 4 * time.Second, Do: (*world).hangDisk},

	{Kind: "slow-net", Weight: 2, Longest: 2 * time.Second, Do: func(w *world, a engine.Action) {
		w.slowTo = w.Now() + a.For
		w.disturbAll()
	}},
	// Lossy-net loses and repeats frames and answers.
	{Kind: "lossy-net", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) {
		w.network.lossyTo = w.Now() + a.For
		w.disturbAll()
	}},
	{Kind: "slow-snapshots", Weight: 2, Longest: 3 * time.Second, Do: func(w *world, a engine.Action) { w.network.snapshotsSlowTo = w.Now() + a.For }},

	// Loss of state, which at most one member suffers.
	{Kind: "flip", Weight: 1, Longest: time.Second, Do: func(w *world, a engine.Action) {
		if !w.fewVoters() && w.mayDamage(w.member(a)) {
			w.member(a).disk.flip(a.Seed)
		}
	}},
	{Kind: "misdirect", Weight: 1, Longest: time.Second, Do: func(w *world, a engine.Action) {
		if !w.fewVoters() && w.mayDamage(w.member(a)) {
			w.member(a).disk.misdirect = 1 + a.Seed%1000
		}
	}},
	{Kind: "replace-disk", Weight: 2, Longest: 1500 * time.Millisecond, Do: (*world).replaceDisk},

	// A member of another ensemble dials.
	{Kind: "stranger", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) { w.network.intrude(w.member(a), w.other(a)) }},
	// A second process with the number of a member comes and goes.
	{Kind: "false-death", Longest: time.Second, Do: func(w *world, a engine.Action) { w.network.impersonate(w.member(a)) }},
	{Kind: "clock", Weight: 3, Longest: time.Second, Do: func(w *world, a engine.Action) {
		w.member(a).wallOffset += time.Duration(a.Seed%240_000)*time.Millisecond - 2*time.Minute
	}},

	// An operator changes the list of members, and restarts one after the other.
	{Kind: "change-members", Longest: 600 * time.Millisecond, Do: (*world).changeMembers},
	// See routines.go.
	{Kind: "replace-first", Longest: 600 * time.Millisecond, Do: (*world).replaceFirst},
	{Kind: "edit-early", Longest: 600 * time.Millisecond, Do: (*world).editEarly},

	// Clients.
	{Kind: "break-client", Weight: 8, Longest: time.Second, Do: func(w *world, a engine.Action) { w.client(a).breakConnection(int(a.Seed % 3)) }},
	{Kind: "stall-client", Weight: 4, Longest: 2 * time.Second, Do: func(w *world, a engine.Action) {
		if c := w.client(a); c.conn != nil {
			c.conn.stallTo = w.Now() + a.For
			c.conn.disturbedAt = w.Now() + a.For
		}
	}},
	{Kind: "mute-client", Weight: 4, Longest: 4 * time.Second, Do: func(w *world, a engine.Action) { w.client(a).mute(w.Now() + a.For) }},
	{Kind: "leave-client", Weight: 3, Longest: time.Second, Do: func(w *world, a engine.Action) { w.client(a).leave() }},
	{Kind: "drop-client", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) { w.client(a).dropSession() }},
	{Kind: "rob-client", Weight: 2, Longest: time.Second, Do: func(w *world, a engine.Action) { w.client(a).robbed() }},
}

func (w *world) member(a engine.Action) *member { return w.members[a.Who%len(w.members)] }
func (w *world) other(a engine.Action) *member  { return w.members[a.Other%len(w.members)] }
func (w *world) client(a engine.Action) *client { return w.clients[a.Who%len(w.clients)] }

func (w *world) perform(a engine.Action) {
	if a.Kind != "op" {
		w.Counts["faults"]++
		w.Trace("fault", "%s", a)
	}
	faults.Find(a.Kind)(w, a)
}

func (w *world) kill(a engine.Action) {
	w.member(a).die(false, "killed")
	w.member(a).restartAfter(a.For)
}

// restartAll stops all members properly, or kills them.
func (w *world) restartAll(a engine.Action) {
	rng := a.Rand()
	for _, m := range w.members {
		away := engine.Between(rng, 0, a.For)
		w.After(engine.Between(rng, 0, a.For/4), func() {
			if a.Flag {
				m.stop(away)
				return
			}
			m.die(false, "killed with all")
			m.restartAfter(away)
		})
	}
}

// isolate cuts a member off: in both directions, or with one direction to some members left.
func (w *world) isolate(a engine.Action) {
	m := w.member(a)
	for _, other := range w.members {
		if other != m && a.Seed%8 != 0 {
			w.network.cutFor(m, other, a.For)
		}
		if other != m && a.Seed%8 != 1 {
			w.network.cutFor(other, m, a.For)
		}
	}
}

// hangDisk has the disk of a member hang, mostly the leader's.
func (w *world) hangDisk(a engine.Action) {
	m := w.member(a)
	if at := slices.IndexFunc(w.members, func(m *member) bool { return m.leads }); at >= 0 && a.Seed%4 > 0 {
		m = w.members[at]
	}
	m.disk.hungTo = min(w.Now()+time.Second+a.For, w.config.duration)
	m.disturbed()
	w.check.hangs(m)
}

// replaceDisk gives a member an empty disk.
func (w *world) replaceDisk(a engine.Action) {
	m := w.member(a)
	if w.fewVoters() && (!w.survivesEmptyDisk() || m.disk.struck) || !w.mayDamage(m) {
		return
	}
	w.Trace(m.name, "gets an empty disk")
	m.die(true, "lost its disk")
	m.disk.replace()
	m.acked = ackedState{}
	if a.Seed%2 == 0 {
		m.wallOffset -= 10 * time.Minute // a new machine, whose clock is behind
	}
	m.restartAfter(a.For)
}

// mayDamage reports whether the state of a member may be lost, and notes that it is. It may if each
// member knows that the ensemble has begun, for one that never did looks like one that lost its
// disk, and if no other member has lost its state, or is new and still copies it.
func (w *world) mayDamage(m *member) bool {
	if m.list == nil || slices.ContainsFunc(w.members, func(other *member) bool {
		return !other.joined && other.list != nil || other != m && (other.disk.damaged || other.copies())
	}) {
		return false
	}
	m.disk.damaged = true
	return true
}

// heal ends all faults: from here on, the ensemble must recover.
func (w *world) heal() {
	w.Calm = true
	w.slowTo = 0
	w.network.healAll()
	for _, m := range w.members {
		m.disk.heal()
		m.resume()
		if !m.up {
			m.restartAfter(w.Between(0, 100*time.Millisecond))
		}
	}
	for _, c := range w.clients {
		c.heal()
	}
	w.disturbAll()
	w.Trace("calm", "everything is well from here on")
}

func (w *world) disturbAll() {
	for _, m := range w.members {
		m.disturbed()
	}
}

package serviceaddress

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

const (
	// yieldAfter is how long a replaced owner keeps its address. It needs it to close its connections.
	yieldAfter = time.Second
	// pausedAfter is a time between two steps in which this broker may have been replaced without learning of it.
	pausedAfter = 3 * tick
)

// grip is how firmly a broker holds an address.
type grip int

const (
	released grip = iota
	quiet         // the interface has it, but a stand-in may draw the traffic away
	claimed
)

// tenure is an address that this broker holds, or has held.
type tenure struct {
	journal.ServiceAddress
	grip     grip
	renewDue time.Time
	failing  bool
	task     *task // the latest; nil: there was none
}

// machine is the state of the loop that changes the interface.
type machine struct {
	*Keeper
	tenures   map[netip.Addr]*tenure
	steppedAt time.Time
	ownedAt   time.Time // when this broker last knew of no stand-in for itself
}

func (m *machine) run(ctx context.Context) {
	for wait(ctx, tick, m.forMachine.Ready()) {
		m.step(ctx, time.Now())
	}
}

func (m *machine) step(ctx context.Context, now time.Time) {
	wanted := map[netip.Addr]grip{}
	want := func(a journal.ServiceAddress, g grip) {
		ip := a.Address.Addr()
		if m.tenures[ip] == nil {
			m.tenures[ip] = &tenure{}
		}
		m.tenures[ip].ServiceAddress, wanted[ip] = a, g
	}
	if lease := m.lease.Load(); now.Before(lease.until) {
		for _, a := range lease.addresses {
			want(a, claimed)
		}
	}
	want(m.ownGrip(now))
	m.steppedAt = now

	var held []journal.ServiceAddress
	for ip, t := range m.tenures {
		err := m.adjust(ctx, now, t, wanted[ip])
		if err != nil && !t.failing {
			m.log(slog.LevelError, "cannot change a service address", t.ServiceAddress, "error", err)
		}
		if t.failing = err != nil; !t.failing && t.grip == claimed && t.task.taken.Load() {
			held = append(held, t.ServiceAddress)
		}
	}
	slices.SortFunc(held, func(a, b journal.ServiceAddress) int { return a.Address.Compare(b.Address) })
	if !slices.Equal(*m.held.Swap(&held), held) {
		m.forEnsemble.Wake()
	}
}

// ownGrip gives up the broker's address only for a stand-in that it knows of. A broker that is out of touch may be
// the last one that runs.
func (m *machine) ownGrip(now time.Time) (journal.ServiceAddress, grip) {
	health := m.health.Load()
	if health == nil && m.contested {
		return m.own(cluster.UnknownBrokerEpoch), released
	}
	if health == nil || !health.InTouch || now.Sub(m.steppedAt) > pausedAfter {
		m.ownedAt = now
		return m.own(cluster.UnknownBrokerEpoch), quiet
	}
	own := m.own(health.Epoch)
	switch holder := m.declared.Load().holder(health.View, own); {
	case holder == own.Owner || holder == cluster.NoBroker:
		m.ownedAt = now
		return own, claimed
	case now.Sub(m.ownedAt) < yieldAfter:
		return own, quiet
	}
	return own, released
}

func (m *machine) adjust(ctx context.Context, now time.Time, t *tenure, wanted grip) error {
	a, before := t.ServiceAddress, t.grip
	if wanted == released {
		if before == released {
			return nil
		}
		t.grip, t.renewDue = released, time.Time{}
		t.task = m.replace(ctx, t.task, func(ctx context.Context, _ *task) { m.release(ctx, a) })
		m.log(slog.LevelInfo, "releasing a service address", a)
		return m.link.remove(a.Address.Addr())
	}
	if before == claimed && wanted == quiet {
		t.grip = quiet
		t.task.cancel()
	}
	if before == released && a.Owner != m.config.Self {
		if err := m.link.checkPort(a.Address); err != nil {
			return err
		}
	}
	if !now.Before(t.renewDue) {
		lifetime := standInLifetime
		if a.Owner == m.config.Self {
			lifetime = ownLifetime
		}
		if err := m.link.renew(a.Address.Addr(), lifetime); err != nil {
			return err
		}
		t.renewDue = now.Add(renewEvery)
	}
	if before == released {
		m.log(slog.LevelInfo, "taking a service address", a)
	}
	if t.grip = wanted; wanted == claimed && before != claimed {
		t.task = m.replace(ctx, t.task, func(ctx context.Context, self *task) { m.claim(ctx, a, &self.taken) })
	}
	return nil
}

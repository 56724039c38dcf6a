package serviceaddress

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

const (
	// clientsMax bounds the stored connections. A client beyond it is refused when it sends something.
	clientsMax = 10_000
	// pausePerClient spaces the writes of long lists, to a few kilobytes in a second.
	pausePerClient = 3 * time.Millisecond
)

// Store is the part of registry.Registry that a Keeper uses.
type Store interface {
	PresentHealth(context.Context) (*health.View, error)
	ServiceAddresses(ctx context.Context, watch bool) ([]journal.ServiceAddress, []journal.Holding, error)
	DeclareAddress(context.Context, journal.ServiceAddress) error
	ForgetAddress(context.Context, journal.ServiceAddress) error
	ReportHolding(context.Context, journal.Holding) error
	WithdrawHolding(context.Context, journal.Holding) error
	SetAddressClients(context.Context, journal.ServiceAddress, []netip.AddrPort) error
	AddressClients(context.Context, journal.ServiceAddress) ([]netip.AddrPort, error)
}

// ensemble is the state of the loop that uses the Store. It sends nothing while all brokers run and keep their clients.
type ensemble struct {
	*Keeper
	holdings   []journal.Holding // as listed
	clients    []netip.AddrPort  // as stored
	clientsDue time.Time
	vacantAt   map[journal.ServiceAddress]time.Time // since when no stand-in has succeeded
}

func (e *ensemble) run(ctx context.Context) {
	for failing := false; wait(ctx, renewEvery, e.forEnsemble.Ready()); {
		now := e.health.Load()
		if now == nil || !now.InTouch {
			continue
		}
		own := e.own(now.Epoch)
		err := e.list(ctx)
		if err == nil {
			err = errors.Join(e.renewLease(ctx, now.View), e.declare(ctx, now.View, own), e.reportHoldings(ctx))
		}
		if err != nil && !failing && ctx.Err() == nil {
			e.log(slog.LevelWarn, "cannot exchange the service addresses with the ensemble; retrying", own, "error", err)
		}
		failing = err != nil
	}
}

func (e *ensemble) list(ctx context.Context) error {
	if e.listed.Swap(true) {
		return nil
	}
	declared, holdings, err := e.config.Store.ServiceAddresses(ctx, true)
	if err != nil {
		e.listed.Store(false)
		return err
	}
	e.declared.Store(new(declarations(declared)))
	e.holdings = holdings
	return nil
}

// renewLease reads the view again before it acts. After a freeze or a cut, the witness's may lack an owner's return.
func (e *ensemble) renewLease(ctx context.Context, view *health.View) (err error) {
	began := time.Now()
	standIn, ended := e.duties(view, began)
	if len(standIn)+len(ended) > 0 {
		if view, err = e.config.Store.PresentHealth(ctx); err != nil {
			return err
		}
		standIn, ended = e.duties(view, began)
	}
	e.lease.Store(&lease{standIn, began.Add(leaseTime)})
	e.forMachine.Wake()
	for _, a := range ended {
		err = errors.Join(err, e.config.Store.ForgetAddress(ctx, a))
	}
	return err
}

// duties returns the addresses for which this broker should stand in, and the declarations that have ended.
func (e *ensemble) duties(view *health.View, now time.Time) (standIn, ended []journal.ServiceAddress) {
	turn := leaseTime
	if len(e.config.Command) > 0 { // a slow command must not compete with the next broker's
		turn += e.config.CommandTimeout
	}
	declared, vacantAt := *e.declared.Load(), map[journal.ServiceAddress]time.Time{}
	for _, a := range declared {
		if declared.outdated(view, a) {
			ended = append(ended, a)
		}
		candidates := declared.candidates(view, a)
		if a.Owner == e.config.Self || !slices.Contains(candidates, e.config.Self) {
			continue
		}
		since := cmp.Or(e.vacantAt[a], now)
		ids, vacant := takers(a, candidates, e.holdings, int(now.Sub(since)/turn))
		if vacant {
			vacantAt[a] = since
		}
		if slices.Contains(ids, e.config.Self) {
			standIn = append(standIn, a)
		}
	}
	e.vacantAt = vacantAt
	return standIn, ended
}

// declare stores this broker's address, and then its clients. A replaced broker leaves the list to its stand-in.
func (e *ensemble) declare(ctx context.Context, view *health.View, own journal.ServiceAddress) error {
	declared := *e.declared.Load()
	if declared.holder(view, own) != own.Owner {
		return nil
	}
	if !slices.Contains(declared, own) {
		if err := e.config.Store.DeclareAddress(ctx, own); err != nil {
			return err
		}
		e.clients = nil
		e.listed.Store(false) // the first declaration fires no watch
	}
	if time.Now().Before(e.clientsDue) {
		return nil
	}
	clients := e.config.Clients(own.Address)
	slices.SortFunc(clients, netip.AddrPort.Compare)
	if clients = clients[:min(len(clients), clientsMax)]; slices.Equal(clients, e.clients) {
		return nil
	}
	if err := e.config.Store.SetAddressClients(ctx, own, clients); err != nil {
		return err
	}
	e.clients, e.clientsDue = clients, time.Now().Add(time.Duration(len(clients))*pausePerClient)
	return nil
}

func (e *ensemble) reportHoldings(ctx context.Context) (err error) {
	held := e.Held()
	for _, a := range held {
		if h := (journal.Holding{ServiceAddress: a, Holder: e.config.Self}); !slices.Contains(e.holdings, h) && slices.Contains(*e.declared.Load(), a) {
			err = errors.Join(err, e.config.Store.ReportHolding(ctx, h))
		}
	}
	for _, h := range e.holdings {
		if h.Holder == e.config.Self && !slices.Contains(held, h.ServiceAddress) {
			err = errors.Join(err, e.config.Store.WithdrawHolding(ctx, h))
		}
	}
	return err
}

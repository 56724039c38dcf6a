package serviceaddress

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

const (
	tick       = 100 * time.Millisecond
	renewEvery = 500 * time.Millisecond // leases and lifetimes
	leaseTime  = 3 * renewEvery         // of a stand-in, from the beginning of its reading

	// The kernel takes whole seconds, and drops an address up to a second late.
	ownLifetime     = 2 * time.Second
	standInLifetime = time.Second
)

// Config of a Keeper.
type Config struct {
	Self           cluster.BrokerID
	Address        netip.AddrPort
	InterBroker    cluster.Endpoint // as this broker advertises it
	Command        []string         // the operator's; empty: announcements are enough
	CommandTimeout time.Duration
	Store          Store
	Clients        func(at netip.AddrPort) []netip.AddrPort
	Logger         *slog.Logger
}

// Health is what a broker's witness knows.
type Health struct {
	View    *health.View
	Epoch   cluster.BrokerEpoch // of this broker
	InTouch bool                // it would learn that it has been replaced
}

// link is the network interface with the service addresses.
type link interface {
	subnet() netip.Prefix
	// answers reports whether another machine has an address.
	answers(netip.Addr) (bool, error)
	// checkPort returns an error if a server of this machine would accept connections at an address.
	checkPort(netip.AddrPort) error
	// renew adds an address for a time. Like remove, it returns an error for one of the machine's own.
	renew(ip netip.Addr, lifetime time.Duration) error
	remove(netip.Addr) error
	announce(netip.Addr) error
	// reset makes a client find out that its connection has no other end.
	reset(server, client netip.AddrPort) error
}

// Keeper holds a broker's service address, and those for which it stands in. OnZkEvent, Held and Stop accept nil.
type Keeper struct {
	config Config
	link   link
	stop   context.CancelFunc
	tasks  sync.WaitGroup
	// contested: the broker's id was registered at the start. This process may be a copy of one that runs.
	contested bool

	health   atomic.Pointer[Health] // nil until the broker is registered
	declared atomic.Pointer[declarations]
	listed   atomic.Bool // declared is up to date
	lease    atomic.Pointer[lease]
	held     atomic.Pointer[[]journal.ServiceAddress]

	forEnsemble, forMachine queue.Signal // wake the loops
}

// lease permits a broker to stand in.
type lease struct {
	addresses []journal.ServiceAddress
	until     time.Time
}

// Start takes the broker's address, unless that has to wait for its registration. So listen there with BindAhead.
func Start(ctx context.Context, config Config) (*Keeper, error) {
	link, err := linkFor(ctx, config)
	if err != nil {
		return nil, err
	}
	if err := checkCapabilities(); err != nil {
		return nil, err
	}
	return startOn(ctx, config, link)
}

// Check returns the errors of Start that show without the broker's capabilities. It changes nothing.
func Check(ctx context.Context, config Config) error {
	if _, err := linkFor(ctx, config); err != nil {
		return err
	}
	view, err := config.Store.PresentHealth(ctx)
	if err != nil {
		return err
	}
	_, err = checkUnused(ctx, config, view)
	return err
}

// linkFor checks the settings, and returns the interface for the address.
func linkFor(ctx context.Context, config Config) (link, error) {
	ip := config.Address.Addr()
	if len(config.Command) > 0 {
		if _, err := exec.LookPath(config.Command[0]); err != nil {
			return nil, fmt.Errorf("%w: correct understudy.service.address.command", err)
		}
	}
	inside, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", config.InterBroker.Host) // the broker warns of an unknown name
	if slices.ContainsFunc(inside, func(other netip.Addr) bool { return other.Unmap() == ip }) {
		return nil, fmt.Errorf("the brokers use it among themselves, as %s: choose a free address", config.InterBroker.Host)
	}
	return findLink(ip, len(config.Command) > 0)
}

func startOn(ctx context.Context, config Config, link link) (*Keeper, error) {
	k := &Keeper{config: config, link: link, forEnsemble: queue.NewSignal(), forMachine: queue.NewSignal()}
	k.declared.Store(new(declarations))
	k.lease.Store(new(lease))
	k.held.Store(new([]journal.ServiceAddress))
	if err := k.takeOwn(ctx); err != nil {
		return nil, err
	}
	ctx, k.stop = context.WithCancel(context.WithoutCancel(ctx))
	k.tasks.Go(func() { (&machine{Keeper: k, tenures: map[netip.Addr]*tenure{}}).run(ctx) })
	k.tasks.Go(func() { (&ensemble{Keeper: k}).run(ctx) })
	return k, nil
}

func (k *Keeper) takeOwn(ctx context.Context) error {
	ip := k.config.Address.Addr()
	view, err := k.config.Store.PresentHealth(ctx)
	if err != nil {
		return err
	}
	if err := k.checkFree(ctx, view); err != nil {
		return err
	}
	if k.contested = view.Broker(k.config.Self) != nil; k.contested {
		return nil
	}
	if err := k.command(ctx, "take", ip); err != nil {
		return err
	}
	if err := k.link.renew(ip, ownLifetime); err != nil {
		return err
	}
	return k.link.announce(ip)
}

// checkFree returns an error if this broker's address is in use, other than by a stand-in.
func (k *Keeper) checkFree(ctx context.Context, view *health.View) error {
	known, err := checkUnused(ctx, k.config, view)
	if err != nil {
		return err
	}
	ip := k.config.Address.Addr()
	if known || len(k.config.Command) > 0 { // a cloud answers for any address
		return nil
	}
	if taken, err := k.link.answers(ip); err != nil || !taken {
		return err
	}
	return fmt.Errorf("another machine has it: choose a free address in %s", k.link.subnet())
}

// checkUnused returns an error if another broker has the address. known means that a broker has declared it.
func checkUnused(ctx context.Context, config Config, view *health.View) (known bool, err error) {
	declared, _, err := config.Store.ServiceAddresses(ctx, false)
	if err != nil {
		return false, err
	}
	ip := config.Address.Addr()
	user := advertiser(view, ip)
	for _, a := range declared {
		if a.Address.Addr() == ip {
			known = true
			if owner := view.Broker(a.Owner); owner != nil && owner.Epoch == a.Epoch {
				user = a.Owner
			}
		}
	}
	if user != cluster.NoBroker && user != config.Self {
		return false, fmt.Errorf("broker %d uses it: give each broker an address of its own", user)
	}
	return known, nil
}

// Follow is called after each step of the witness. It does not block.
func (k *Keeper) Follow(now Health) {
	if before := k.health.Swap(&now); before == nil || *before != now {
		k.forEnsemble.Wake()
		k.forMachine.Wake()
	}
}

// OnZkEvent handles a watch event, or an event without a path after a new session. It does not block.
func (k *Keeper) OnZkEvent(event zkclient.Event) {
	if k != nil && (event.Path == "" || event.Path == registry.PathServiceAddresses) {
		k.listed.Store(false)
		k.forEnsemble.Wake()
	}
}

// Held returns the addresses that this broker has taken and announces.
func (k *Keeper) Held() []journal.ServiceAddress {
	if k == nil {
		return nil
	}
	return *k.held.Load()
}

// Stop leaves the addresses to their lifetime, so that this machine refuses clients until the next holder does.
func (k *Keeper) Stop() {
	if k != nil {
		k.stop()
		k.tasks.Wait()
	}
}

func (k *Keeper) own(epoch cluster.BrokerEpoch) journal.ServiceAddress {
	return journal.ServiceAddress{Owner: k.config.Self, Epoch: epoch, Address: k.config.Address, Subnet: k.link.subnet()}
}

// log does not wait: the log may be on a disk that hangs.
func (k *Keeper) log(level slog.Level, message string, a journal.ServiceAddress, args ...any) {
	k.tasks.Go(func() {
		k.config.Logger.With("address", a.Address.Addr(), "broker", a.Owner).Log(context.Background(), level, message, args...)
	})
}

// wait reports whether ctx lasts after a pause, which a signal shortens.
func wait(ctx context.Context, pause time.Duration, signal <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(pause):
	}
	return ctx.Err() == nil
}

package serviceaddress

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// world is the ensemble and the interface of broker 3. It notes what the broker does to addresses.
type world struct {
	Store
	keeper    *Keeper
	view      atomic.Pointer[health.View] // nil: the ensemble does not answer
	portInUse atomic.Bool
	holdings  atomic.Value // []journal.Holding
	deeds     sync.Map
}

func (w *world) note(verb string, ip netip.Addr) error {
	w.deeds.Store(verb+" "+ip.String()[len("10.0.0.10"):], true)
	return nil
}

func (w *world) PresentHealth(ctx context.Context) (*health.View, error) {
	view := w.view.Load()
	if view == nil {
		<-ctx.Done()
	}
	return view, ctx.Err()
}

func (w *world) ServiceAddresses(context.Context, bool) ([]journal.ServiceAddress, []journal.Holding, error) {
	holdings, _ := w.holdings.Load().([]journal.Holding)
	return declarations{addressOf(1), addressOf(2), addressOf(3)}, holdings, nil
}

func (w *world) ForgetAddress(_ context.Context, a journal.ServiceAddress) error {
	return w.note("forget", a.Address.Addr())
}

func (*world) AddressClients(context.Context, journal.ServiceAddress) ([]netip.AddrPort, error) {
	return make([]netip.AddrPort, 1), nil
}

func (w *world) checkPort(netip.AddrPort) error {
	if w.portInUse.Load() {
		return errors.New("in use")
	}
	return nil
}

func (*world) ReportHolding(context.Context, journal.Holding) error { return nil }
func (*world) subnet() netip.Prefix                                 { return addressOf(3).Subnet }
func (*world) answers(netip.Addr) (bool, error)                     { return false, nil }
func (w *world) renew(ip netip.Addr, _ time.Duration) error         { return w.note("renew", ip) }
func (w *world) remove(ip netip.Addr) error                         { return w.note("remove", ip) }
func (w *world) announce(ip netip.Addr) error                       { return w.note("announce", ip) }
func (w *world) reset(server, _ netip.AddrPort) error               { return w.note("reset", server.Addr()) }

// deedsAfter returns what the broker does in the two seconds after a change.
func (w *world) deedsAfter(s stage) (deeds []string) {
	w.deeds.Clear()
	w.view.Store(s.ensemble)
	w.portInUse.Store(s.portInUse)
	w.holdings.Store(s.holdings)
	w.keeper.OnZkEvent(zkclient.Event{})
	w.keeper.Follow(Health{View: s.witness, Epoch: 3, InTouch: !s.cutOff})
	time.Sleep(2*time.Second + time.Millisecond)
	synctest.Wait()
	for deed := range w.deeds.Range {
		deeds = append(deeds, deed.(string))
	}
	return deeds
}

type stage struct {
	witness, ensemble *health.View
	holdings          []journal.Holding
	cutOff, portInUse bool
	does, omits       []string
}

func TestKeeper(t *testing.T) {
	well, down, replaced, restarted := running(1, 2, 3), running(1, 3), silent(3, running(1, 2, 3)), running(1, 2, 3)
	restarted.Brokers[1].Epoch = 9
	own, other := []string{"renew 3", "announce 3"}, []string{"renew 2", "announce 2", "reset 2"}
	standIn := stage{witness: down, ensemble: down, does: other, omits: []string{"remove 2", "reset 3"}}
	second := running(2, 3) // broker 3 is the second candidate for the address of broker 1
	for name, stages := range map[string][]stage{
		"the owner returns":             {standIn, {witness: well, ensemble: well, does: []string{"remove 2"}, omits: other}},
		"a stand-in loses the ensemble": {standIn, {witness: down, does: []string{"remove 2"}}, {witness: down, does: own, omits: other}},
		"a view is stale":               {{witness: down, ensemble: well, does: own, omits: other}},
		"a server would accept clients": {{witness: down, ensemble: down, portInUse: true, omits: other}, standIn},
		"the key is removed":            {{witness: restarted, ensemble: restarted, does: []string{"forget 2"}, omits: other}},
		"an owner is cut off":           {{witness: replaced, cutOff: true, does: []string{"renew 3"}, omits: []string{"announce 3", "remove 3"}}},
		"the first stand-in fails for a time": {
			{witness: second, ensemble: second, does: []string{"announce 1"}},
			{witness: second, ensemble: second, holdings: []journal.Holding{{ServiceAddress: addressOf(1), Holder: 2}}, does: []string{"remove 1"}},
		},
		"an owner is replaced": {
			{witness: replaced, ensemble: replaced, does: []string{"remove 3"}, omits: []string{"announce 3"}}, {witness: well, ensemble: well, does: own},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{}
			w.view.Store(well)
			var err error
			w.keeper, err = startOn(t.Context(), Config{
				Self: 3, Address: addressOf(3).Address, Store: w, Clients: func(netip.AddrPort) []netip.AddrPort { return nil }, Logger: slog.New(slog.DiscardHandler),
			}, w)
			must.NoError(t, err)
			defer w.keeper.Stop()
			time.Sleep(time.Second)
			for deed := range w.deeds.Range {
				t.Errorf("%s before the registration, while another process has the id", deed)
			}
			for i, s := range slices.Insert(stages, 0, stage{witness: well, ensemble: well, does: own, omits: other}) {
				deeds := w.deedsAfter(s)
				for _, deed := range slices.Concat(s.does, s.omits) {
					if slices.Contains(deeds, deed) != slices.Contains(s.does, deed) {
						t.Errorf("%s, stage %d: got %q; want %q without %q", name, i, deeds, s.does, s.omits)
					}
				}
			}
		})
	}
}

package witness

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// Pings use an open connection. That hides a firewall's new rule, a certificate that has expired, or a changed password,
// until a failover needs new connections. So a broker also tries new ones, and reports to the operator if they fail.
// No leader moves for such a report.

const (
	trialEvery   = 30 * time.Second // for the peers
	trialPause   = time.Second      // after a failure; the ensemble may not know yet that the broker has died
	errorTextMax = 300
)

// FailedDials are the addresses to which an attempt of this broker to connect has failed.
type FailedDials struct {
	added     queue.Signal
	mu        sync.Mutex
	addresses map[string]bool
}

// NewFailedDials returns an empty set.
func NewFailedDials() *FailedDials {
	return &FailedDials{added: queue.NewSignal(), addresses: map[string]bool{}}
}

// Add does not block.
func (d *FailedDials) Add(endpoint cluster.Endpoint) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addresses[endpoint.Address()] = true
	d.added.Wake()
}

func (d *FailedDials) take() map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	addresses := d.addresses
	d.addresses = map[string]bool{}
	return addresses
}

// trials finds the running brokers to which this one cannot connect. One loop uses it.
type trials struct {
	w       *Witness
	failing map[cluster.BrokerID]*failure
}

// failure is a broker whose last trial has failed.
type failure struct {
	journal.Unreachable
	storedIn cluster.BrokerEpoch // the registration of this broker whose session has the report; 0: none
}

func (t *trials) run(ctx context.Context) {
	runner := t.w.config.Runner
	for due := runner.Now().Add(trialEvery); len(t.failing) > 0 || runner.Wait(ctx, due, t.w.config.FailedDials.added.Ready()); {
		if !background.Sleep(ctx, runner, trialPause) {
			return
		}
		periodic := !runner.Now().Before(due)
		if periodic {
			due = runner.Now().Add(trialEvery)
		}
		t.round(ctx, periodic && t.w.config.Timeout > 0)
	}
}

func (t *trials) round(ctx context.Context, withPeers bool) {
	config := &t.w.config
	v := t.w.view.Load()
	addresses := config.FailedDials.take()
	var watched []cluster.Broker
	if withPeers {
		watched = v.Ring(config.Self)
		watched = watched[:min(len(watched), health.WitnessesMax)]
	}
	brokers := slices.DeleteFunc(slices.Clone(v.Brokers), func(b cluster.Broker) bool {
		isPeer := slices.ContainsFunc(watched, func(peer cluster.Broker) bool { return peer.ID == b.ID })
		due := isPeer || t.failing[b.ID] != nil || addresses[t.addressOf(&b)]
		return b.ID == config.Self || !due
	})
	errs := make([]error, len(brokers))
	config.Runner.Each(len(brokers), 2*health.WitnessesMax, func(i int) { errs[i] = t.try(ctx, &brokers[i]) })
	recovered := maps.Clone(t.failing)
	for i := range brokers {
		if errs[i] != nil && ctx.Err() == nil {
			delete(recovered, brokers[i].ID)
			t.note(ctx, v, &brokers[i], errs[i])
		}
	}
	for id, f := range recovered {
		withdrawn := t.withdraw(ctx, f)
		if withdrawn {
			delete(t.failing, id)
		}
	}
	reported := int32(0)
	for _, f := range t.failing {
		if f.storedIn != 0 {
			reported++
		}
	}
	t.w.unreachable.Store(reported)
}

// Unreachable returns the number of running brokers to which this one has reported that it cannot connect.
func (w *Witness) Unreachable() int { return int(w.unreachable.Load()) }

// try returns why there is no connection to a broker. It returns nil, too, if that broker has died or is reported as silent.
func (t *trials) try(ctx context.Context, b *cluster.Broker) error {
	config := &t.w.config
	endpoint, ok := b.Endpoint(config.Listener)
	if !ok {
		return nil
	}
	trying, cancel := config.Runner.WithTimeout(ctx, health.FirstAnswer)
	defer cancel()
	connection, err := t.w.connect(trying, endpoint, b.ID)
	if connection != nil {
		connection.Close()
	}
	refused := errors.Is(err, syscall.ECONNREFUSED)
	knownSilent := !refused && !inHandshake(err) && t.w.view.Load().Reported(b.Epoch)
	if err == nil || closedHere(err) || knownSilent {
		return nil
	}
	asking, cancel := config.Runner.WithTimeout(ctx, health.FirstAnswer)
	defer cancel()
	presence, _ := config.Registry.Presence(asking, b.ID, b.Epoch)
	mayHaveDied := refused && presence != registry.Present // Apache's ensemble does not tell
	if presence == registry.Absent || mayHaveDied {
		return nil
	}
	return err
}

// TrialName is the software name with which ApiVersions asks a broker of understudy whether the user has the right
// ClusterAction.
const TrialName = "understudy-trial"

var errNoRight = errors.New("the brokers' user lacks the right ClusterAction on the cluster")

// connect returns a connection that has had an answer: with TLS 1.3, only that shows that a certificate is accepted. It
// also returns one with errNoRight.
func (w *Witness) connect(ctx context.Context, endpoint cluster.Endpoint, id cluster.BrokerID) (peers.Connection, error) {
	connection, err := w.config.Network.Dial(ctx, endpoint, wire.ClientOptions{ClientID: ClientID, Broker: new(int32(id))})
	if err != nil {
		return nil, err
	}
	response, err := connection.Do(ctx, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: TrialName, ClientSoftwareVersion: "1"})
	if err != nil {
		connection.Close()
		return nil, err
	}
	if response.(*kmsg.ApiVersionsResponse).ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		err = errNoRight
	}
	return connection, err
}

// inHandshake reports whether a broker was reached, and then TLS, the login, its id or the right was wrong.
func inHandshake(err error) bool {
	failed, ok := errors.AsType[net.Error](err)
	timedOut := ok && failed.Timeout()
	if timedOut || inDial(err) {
		return false
	}
	return !errors.Is(err, syscall.ECONNREFUSED) && !errors.As(err, new(*net.DNSError))
}

// inDial reports whether not even TCP has connected.
func inDial(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// note reports the second failure in a row.
func (t *trials) note(ctx context.Context, v *health.View, b *cluster.Broker, err error) {
	config := &t.w.config
	f := t.failing[b.ID]
	report := journal.Unreachable{From: config.Self, To: b.ID, ToAddress: t.addressOf(b), Since: config.Runner.Now()}
	if self := v.Broker(config.Self); self != nil {
		report.FromAddress = t.addressOf(self)
	}
	if text := err.Error(); inHandshake(err) {
		report.Handshake = strings.ToValidUTF8(text[:min(len(text), errorTextMax)], "")
	}
	if f == nil {
		t.failing[b.ID] = &failure{Unreachable: report}
		return
	}
	sameKind := (f.Handshake == "") == (report.Handshake == "")
	if f.ToAddress != report.ToAddress || !sameKind { // it is the first failure of its kind
		withdrawn := t.withdraw(ctx, f)
		if withdrawn {
			t.failing[b.ID] = &failure{Unreachable: report}
		}
		return
	}
	if f.storedIn == config.Broker.Local().Epoch {
		return
	}
	if f.storedIn == 0 && f.Handshake == "" { // the users of the connections log the others
		config.Logger.Warn("a running broker refuses connections from this one: check advertised.listeners of both, and the firewalls between them",
			"broker", b.ID, "address", f.ToAddress, "ownAddress", f.FromAddress, "error", err)
	}
	ctx, cancel := config.Runner.WithTimeout(ctx, health.FirstAnswer)
	defer cancel()
	f.storedIn = config.Broker.Local().Epoch
	if err := config.Registry.ReportUnreachable(ctx, &f.Unreachable); err != nil {
		f.storedIn = cluster.UnknownBrokerEpoch // it may be stored all the same
		config.Logger.Debug("explain and doctor do not know of it yet", "error", err)
	}
}

// withdraw reports whether the ensemble is without the report.
func (t *trials) withdraw(ctx context.Context, f *failure) bool {
	ctx, cancel := t.w.config.Runner.WithTimeout(ctx, health.FirstAnswer)
	defer cancel()
	return f.storedIn == 0 || t.w.config.Registry.WithdrawUnreachable(ctx, &f.Unreachable) == nil
}

func (t *trials) addressOf(b *cluster.Broker) string {
	endpoint, _ := b.Endpoint(t.w.config.Listener)
	return endpoint.Address()
}

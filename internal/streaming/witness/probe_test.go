package witness

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// probed is a network with one broker, and the connections to that.
type probed struct {
	peers.Network
	peers.Connection
	witness       *Witness // nil: the broker knows no probes
	dials, closes int
}

func (p *probed) Dial(context.Context, cluster.Endpoint, wire.ClientOptions) (peers.Connection, error) {
	p.dials++
	return p, nil
}

func (p *probed) Close() { p.closes++ }

func (p *probed) Do(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	response := &kmsg.ApiVersionsResponse{Version: 3}
	if p.witness != nil {
		p.witness.AnswerProbe(request.(*kmsg.ApiVersionsRequest), response)
	}
	return response, nil
}

func newWitness(network peers.Network) *Witness {
	return New(Config{Timeout: time.Minute, Network: network, Runner: background.New()})
}

func TestAProbeReturnsTheVitals(t *testing.T) {
	want, peer := health.Vitals{Traffic: 1 << 40, DiskDelay: 1500 * time.Microsecond}, &probed{witness: newWitness(nil)}
	peer.witness.vitals.Store(&want)
	got, err := sendProbe(t.Context(), peer, largeProbeBytes)
	must.NoError(t, err)
	if got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if _, err := sendProbe(t.Context(), &probed{}, probeBytes); !errors.Is(err, errNoProbe) {
		t.Errorf("a broker that knows no probes: %v", err)
	}
}

// So no client gets an answer that is larger than its request.
func TestOnlyAFullProbeIsAnswered(t *testing.T) {
	for _, bytes := range []int{0, 16, probeBytes - 1, probeBytes, probeBytes + 1} {
		var request kmsg.ApiVersionsRequest
		var response kmsg.ApiVersionsResponse
		request.UnknownTags.Set(ProbeTag, make([]byte, bytes))
		answered := newWitness(nil).AnswerProbe(&request, &response)
		if want := bytes == probeBytes; answered != want || (response.UnknownTags.Len() > 0) != want {
			t.Errorf("%d bytes: answered is %v, with %d tags", bytes, answered, response.UnknownTags.Len())
		}
	}
}

func TestProbesKeepTheirConnectionUntilOneFails(t *testing.T) {
	network, peer := &probed{witness: newWitness(nil)}, &health.Peer{}
	w := newWitness(network)
	expect := func(dials, closes int) {
		t.Helper()
		if network.dials != dials || network.closes != closes {
			t.Fatalf("%d connections, and %d are closed; want %d and %d", network.dials, network.closes, dials, closes)
		}
	}
	w.probe(t.Context(), peer)
	w.probe(t.Context(), peer)
	expect(1, 0)

	answering := network.witness
	network.witness = nil
	w.probe(t.Context(), peer)
	expect(1, 1)

	network.witness = answering
	w.probe(t.Context(), peer)
	expect(2, 1)
	w.Stop()
	expect(2, 2)
}

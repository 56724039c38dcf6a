package witness

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/peers"
)

// ProbeTag is a tagged field of ApiVersions. In a witness's request it has zeros. In the response it is as long, and begins
// with two int64: health.Vitals.Traffic, and DiskDelay in microseconds.
const ProbeTag = 10037

const (
	// probeBytes fills a packet of Ethernet, and leaves room for records on links that are all narrow.
	probeBytes = 2_000
	// largeProbeBytes is for a suspect. It shows that a link is still narrow when its records have moved elsewhere.
	largeProbeBytes = 10_000
)

var probePadding = make([]byte, largeProbeBytes)

// AnswerProbe completes the response if the request of a witness is a probe, and reports whether it is.
func (w *Witness) AnswerProbe(request *kmsg.ApiVersionsRequest, response *kmsg.ApiVersionsResponse) bool {
	padding, _ := cluster.Tagged(&request.UnknownTags, ProbeTag)
	if len(padding) != probeBytes && len(padding) != largeProbeBytes {
		return false
	}
	vitals := w.vitals.Load()
	value := make([]byte, len(padding))
	binary.BigEndian.PutUint64(value, uint64(vitals.Traffic))
	binary.BigEndian.PutUint64(value[8:], uint64(vitals.DiskDelay.Microseconds()))
	response.UnknownTags.Set(ProbeTag, value)
	return true
}

// probe sends one probe, and waits for its answer.
func (w *Witness) probe(ctx context.Context, p *health.Peer) {
	ctx, cancel := w.config.Runner.WithTimeout(ctx, health.ProbeTimeout(w.config.Timeout))
	defer cancel()
	connection, err := w.probeConnection(ctx, p)
	var vitals health.Vitals
	if err == nil {
		vitals, err = sendProbe(ctx, connection, w.probeSize(p))
	}
	w.mu.Lock()
	if err == nil {
		p.ProbeAnswered(vitals)
	} else {
		p.ProbeFailed(errors.Is(ctx.Err(), context.DeadlineExceeded))
	}
	keep := err == nil && !p.Gone() && w.mu.probes != nil
	if keep {
		w.mu.probes[p] = connection
	}
	w.mu.Unlock()
	if !keep && connection != nil {
		connection.Close()
	}
}

func (w *Witness) probeSize(p *health.Peer) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.Suspected() {
		return largeProbeBytes
	}
	return probeBytes
}

// probeConnection takes the peer's connection for probes, or makes one.
func (w *Witness) probeConnection(ctx context.Context, p *health.Peer) (connection peers.Connection, err error) {
	w.mu.Lock()
	connection = w.mu.probes[p]
	delete(w.mu.probes, p)
	w.mu.Unlock()
	if connection == nil {
		connection, err = w.connect(ctx, p.Address, p.ID)
	}
	if err == nil {
		w.mu.Lock()
		p.ProbeSent()
		w.mu.Unlock()
	}
	return connection, err
}

var errNoProbe = errors.New("the answer to a probe is not one")

func sendProbe(ctx context.Context, connection peers.Connection, size int) (health.Vitals, error) {
	request := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "understudy-probe", ClientSoftwareVersion: "1"}
	request.UnknownTags.Set(ProbeTag, probePadding[:size])
	response, err := connection.Do(ctx, request)
	if err != nil {
		return health.Vitals{}, err
	}
	value, _ := cluster.Tagged(&response.(*kmsg.ApiVersionsResponse).UnknownTags, ProbeTag)
	if len(value) != size {
		return health.Vitals{}, errNoProbe
	}
	delay := time.Duration(binary.BigEndian.Uint64(value[8:])) * time.Microsecond
	return health.Vitals{Traffic: int64(binary.BigEndian.Uint64(value)), DiskDelay: delay}, nil
}

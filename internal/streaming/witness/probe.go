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

// ProbeTag is a tagged field of ApiVersions. In a witness's request it has probeBytes of zeros. In the response it is as
// long, and begins with two int64: health.Vitals.Traffic, and DiskDelay in microseconds.
const ProbeTag = 10037

// probeBytes is more than a jumbo frame, and less than TCP sends without waiting for an acknowledgement.
const probeBytes = 10_000

var probePadding = make([]byte, probeBytes)

// AnswerProbe completes the response if the request of a witness is a probe, and reports whether it is.
func (w *Witness) AnswerProbe(request *kmsg.ApiVersionsRequest, response *kmsg.ApiVersionsResponse) bool {
	if padding, _ := cluster.Tagged(&request.UnknownTags, ProbeTag); len(padding) != probeBytes {
		return false
	}
	vitals := w.vitals.Load()
	value := make([]byte, probeBytes)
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
		vitals, err = sendProbe(ctx, connection)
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

func sendProbe(ctx context.Context, connection peers.Connection) (health.Vitals, error) {
	request := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "understudy-probe", ClientSoftwareVersion: "1"}
	request.UnknownTags.Set(ProbeTag, probePadding)
	response, err := connection.Do(ctx, request)
	if err != nil {
		return health.Vitals{}, err
	}
	value, _ := cluster.Tagged(&response.(*kmsg.ApiVersionsResponse).UnknownTags, ProbeTag)
	if len(value) != probeBytes {
		return health.Vitals{}, errNoProbe
	}
	delay := time.Duration(binary.BigEndian.Uint64(value[8:])) * time.Microsecond
	return health.Vitals{Traffic: int64(binary.BigEndian.Uint64(value)), DiskDelay: delay}, nil
}

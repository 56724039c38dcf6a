package wire

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/metric"
)

// TestLoad follows requests through a server, and reads the metrics at each step.
func TestLoad(t *testing.T) {
	processors := runtime.GOMAXPROCS(0)
	count := processors + 2
	var server *Server
	fetches, proceed, replied := make(chan *Request, count), make(chan struct{}), make(chan struct{}, count)
	addr := startServer(t, ServerOptions{}, func(s *Server) {
		server = s
		s.Handle(keyFetch, 4, 11, func(r *Request) {
			fetches <- r
			<-proceed
		})
		s.Handle(3, 0, 12, func(r *Request) {
			r.Reply(echoTopic(r))
			replied <- struct{}{}
		})
	})
	expect := func(lines ...string) {
		t.Helper()
		var out strings.Builder
		must.NoError(t, metric.WritePrometheus(&out, server.Metrics(), nil))
		for _, line := range lines {
			if !strings.Contains(out.String(), line+"\n") {
				t.Errorf("the metrics lack %s", line)
			}
		}
		if t.Failed() {
			t.Fatalf("the metrics are\n%s", &out)
		}
	}
	const (
		queued    = "kafka_network_requestchannel_requestqueuesize %d"
		waiting   = `kafka_server_delayedoperationpurgatory_purgatorysize{delayedOperation="Fetch"} %d`
		responses = "kafka_network_requestchannel_responsequeuesize %d"
	)

	clients := make([]*Client, count)
	var running []*Request
	for i := range clients {
		clients[i] = dial(t, addr)
		request := kmsg.NewPtrFetchRequest()
		request.SetVersion(11)
		clients[i].Start(request, func(kmsg.Response, error) {})
		running = append(running, <-fetches)
	}
	expect(fmt.Sprintf(queued, count-processors), fmt.Sprintf(waiting, 0), fmt.Sprintf(responses, 0))

	close(proceed)
	for _, client := range clients { // their responses wait for those to the fetches
		client.Start(metadataRequest("a"), func(kmsg.Response, error) {})
		<-replied
	}
	expect(fmt.Sprintf(queued, 0), fmt.Sprintf(waiting, count), fmt.Sprintf(responses, count))

	for _, request := range running {
		request.Reply(request.Body.ResponseKind())
	}
	if err := server.Close(t.Context()); err != nil { // when everything is sent
		t.Fatal(err)
	}
	for _, phase := range []string{"total", "local", "remote", "responsequeue", "responsesend"} {
		expect(fmt.Sprintf(`kafka_network_requestmetrics_%stimems_count{request="Fetch"} %d`, phase, count))
	}
}

func TestIdleness(t *testing.T) {
	start := time.Now()
	i := idleness{until: start, share: 1}
	for _, step := range []struct {
		at, busy time.Duration // since the start
		share    float64
		idle     time.Duration
	}{
		{time.Second / 2, time.Second, 1, 0}, // too early for a new share
		{4 * time.Second, 2 * time.Second, 0.75, 3 * time.Second},
		{5 * time.Second, 9 * time.Second, 0, 3 * time.Second}, // handlers waited for each other
		{6 * time.Second, 9 * time.Second, 1, 4 * time.Second},
	} {
		if share, idle := i.update(start.Add(step.at), step.busy, 2); share != step.share || idle != step.idle {
			t.Errorf("after %v: share %v, idle %v", step.at, share, idle)
		}
	}
}

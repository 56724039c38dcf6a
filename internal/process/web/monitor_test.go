package web

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/metric"
)

type lagging struct{ Monitored }

func (lagging) Ready() (bool, string)   { return false, "behind" }
func (lagging) Serving() (bool, string) { return true, "" }

func (lagging) Metrics() []metric.Metric      { return []metric.Metric{{Name: "of_each"}} }
func (lagging) BriefMetrics() []metric.Metric { return []metric.Metric{{Name: "of_all"}} }

func monitor(t *testing.T) *Server {
	server, err := Start(Config{Address: "127.0.0.1:0", Routes: Monitoring(lagging{}, nil), Logger: slog.New(slog.DiscardHandler)})
	must.NoError(t, err)
	t.Cleanup(func() { _ = server.Stop(t.Context()) })
	return server
}

func TestServingIsNotReady(t *testing.T) {
	server := monitor(t)
	for path, want := range map[string]int{"serving": http.StatusOK, "ready": http.StatusServiceUnavailable} {
		if status, body := get(t, server.URL()+"health/"+path, "localhost"); status != want {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
}

func TestDetailOfMetrics(t *testing.T) {
	server := monitor(t)
	for query, want := range map[string]string{
		"": "of_each 0", "?detail=full": "of_each 0", "?detail=low": "of_all 0", "?set=kafka&detail=low": "of_all 0", "?detail=lwo": "must be full or low",
	} {
		status, body := get(t, server.URL()+"metrics"+query, "localhost")
		if !strings.Contains(body, want) || (status == http.StatusOK) != strings.HasPrefix(want, "of_") {
			t.Errorf("%s: %d %s", query, status, body)
		}
	}
}

func TestMetricsHaveTheVersion(t *testing.T) {
	server, err := Start(Config{Address: "localhost:0", Routes: Monitoring(nil, nil), Logger: slog.New(slog.DiscardHandler)})
	must.NoError(t, err)
	defer func() { _ = server.Stop(t.Context()) }()
	if _, body := get(t, server.URL()+"metrics", "localhost"); !strings.Contains(body, `understudy_build_info{version="unknown"} 1`) {
		t.Error(body)
	}
}

func TestIdleConnectionsMakeRoom(t *testing.T) {
	server := monitor(t)
	idle := make([]net.Conn, 300)
	ask := func(c net.Conn) error {
		_, _ = io.WriteString(c, "GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n")
		_, err := c.Read(make([]byte, 1000))
		return err
	}
	for i := range idle {
		var err error
		idle[i], err = net.Dial("tcp", server.listener.Addr().String())
		must.NoError(t, err)
		defer idle[i].Close()
		must.NoError(t, ask(idle[i]))
		must.NoError(t, ask(idle[0])) // the oldest one is in use
	}
	if ask(idle[1]) == nil {
		t.Error("the quietest connection is still open")
	}
}

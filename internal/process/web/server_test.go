package web

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

// get requests a URL, with host as the Host header.
func get(t *testing.T, url, host string) (status int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must.NoError(t, err)
	request.Host = host
	response, err := http.DefaultClient.Do(request)
	must.NoError(t, err)
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	must.NoError(t, err)
	return response.StatusCode, string(data)
}

func TestServer(t *testing.T) {
	health := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "well") })
	server, err := Start(Config{Address: "127.0.0.1:0", Routes: map[string]http.Handler{"GET /health": health},
		Logger: slog.New(slog.DiscardHandler)})
	must.NoError(t, err)
	defer func() {
		if err := server.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	}()
	for _, test := range []struct {
		path, host string
		status     int
		body       string
	}{
		{"health", "localhost:9091", http.StatusOK, "well"},
		{"health", "[::1]", http.StatusOK, "well"},
		{"health", "attacker.example", http.StatusForbidden, "localhost only"},
		{"other", "localhost", http.StatusNotFound, ""},
	} {
		if status, body := get(t, server.URL()+test.path, test.host); status != test.status || !strings.Contains(body, test.body) {
			t.Errorf("%s of %s: %d %q", test.path, test.host, status, body)
		}
	}
}

package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The server closes a connection at an API that it does not serve, before it decodes the request.
func TestMetricsOfClientsAreNotTaken(t *testing.T) {
	t.Parallel()
	for _, api := range newTestCluster(t, 1, nil).brokers[1].server.APIs() {
		if api.Key == kmsg.PushTelemetry.Int16() {
			t.Error("PushTelemetry is served: limit what its metrics decompress to, and correct SECURITY.md")
		}
	}
}

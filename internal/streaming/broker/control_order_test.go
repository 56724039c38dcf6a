package broker

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
)

// A request that is refused for its epochs does not count as one on the controller's new
// connection.
func TestRefusedRequestsAreNotTheControllers(t *testing.T) {
	t.Parallel()
	c, log := newTestCluster(t, 0, nil), &logtest.Buffer{}
	c.logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	b := c.start(1)
	c.awaitAlive(1)
	request := kmsg.NewPtrUpdateMetadataRequest()
	request.Version, request.ControllerID, request.ControllerEpoch, request.BrokerEpoch = 8, 1, int32(b.metadata.Image().ControllerEpoch()), 0
	response, err := c.client().Broker(1).Request(t.Context(), pinned{request})
	if err != nil || response.(*kmsg.UpdateMetadataResponse).ErrorCode != kerr.StaleBrokerEpoch.Code {
		t.Fatal(response, err)
	}
	c.createTopic("t", 1, 1, nil)
	if strings.Contains(log.String(), "dropped a late request") {
		t.Error("the controller's connection counts as an old one")
	}
}

package zkmode

import (
	"log/slog"
	"testing"

	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/metadata"
)

// A throttle of the replication changes no topic, so the broker does not read all topics again.
func TestTopicDefaultsWithoutAThrottle(t *testing.T) {
	d := NewDynamicConfig(testBroker(t))
	plain := d.TopicDefaults()
	for name, changes := range map[string]bool{"follower.replication.throttled.rate": false, "log.segment.bytes": true} {
		d.store(config.BrokerLayers{Dynamic: map[string]string{name: "1000000"}})
		if changed := d.TopicDefaults() != plain; changed != changes {
			t.Errorf("%s changes the topics' defaults: %v", name, changed)
		}
	}
}

func testBroker(t *testing.T) *Broker {
	return &Broker{
		ID: 1, Config: &config.Broker{}, Metadata: metadata.New(), Logger: slog.New(slog.DiscardHandler),
		Runner: background.New(), Running: t.Context(),
	}
}

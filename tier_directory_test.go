package understudy

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/tiering/archive"
)

func TestTierNeedsOnlyADirectory(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Tier: filepath.Join(t.TempDir(), "new")})
	admin := kadm.NewClient(client(t, kgo.SeedBrokers(cluster.Kafka()...)))
	_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "t")
	must.NoError(t, err)
	config, err := cluster.brokerConfig(1, cluster.Kafka()[0])
	must.NoError(t, err)
	store, err := archive.New(config.Tiering.Archive)
	must.NoError(t, err)
	if err := store.Check(t.Context()); err != nil || config.Tiering.MetadataReplicas != 1 {
		t.Errorf("%+v, %v", config.Tiering, err)
	}
}

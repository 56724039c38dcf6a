package admin

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/checks/must"
)

// traffic counts the responses of one kind.
type traffic struct {
	key              kmsg.Key
	responses, bytes atomic.Int64
}

func (t *traffic) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == t.key.Int16() {
		t.responses.Add(1)
		t.bytes.Add(int64(bytes))
	}
}

func TestAnExaminationReadsEachPartitionOnlyAFewTimes(t *testing.T) {
	t.Parallel()
	const brokers, partitions = 3, 100
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: brokers})
	must.NoError(t, err)
	defer func() { _ = cluster.Stop(context.Background()) }()
	metadata, logDirs := &traffic{key: kmsg.Metadata}, &traffic{key: kmsg.DescribeLogDirs}
	client, err := Connection{Servers: cluster.Kafka()[0]}.Connect(t.Output(), kgo.WithHooks(metadata, logDirs))
	must.NoError(t, err)
	defer client.Close()
	must.NoError(t, CreateTopic(t.Context(), client, TopicSpec{Name: "large", Assignment: slices.Repeat([][]int32{{1}}, partitions)}))
	state, err := ReadBrokers(t.Context(), client)
	must.NoError(t, err)
	if asked := logDirs.responses.Load(); asked != brokers || len(state.Directories) != brokers || len(state.Spaces) != brokers {
		t.Errorf("%d requests for %d log directories, and the room in %d", asked, len(state.Directories), len(state.Spaces))
	}
	for len(withOtherDigests(t.Context(), client, state.Controller, state.Brokers)) > 0 { // until the topic has reached all
		must.NoError(t, t.Context().Err())
	}
	metadata.bytes.Store(0)
	state.readOutdated(t.Context(), client)
	if bytes := metadata.bytes.Load(); bytes > 10*partitions || len(state.Outdated) > 0 {
		t.Errorf("%d bytes of metadata, to find brokers %v outdated", bytes, state.Outdated)
	}
}

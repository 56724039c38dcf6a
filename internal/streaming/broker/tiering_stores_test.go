package broker

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
)

// Stores that do not show what the cluster has copied, and clusters that have forgotten it.

func TestARestoreNeedsTheMarkerAndItsLastCopy(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 20)
	id := c.log(1, 0).TopicID()
	c.until("the marker's reach", func() bool {
		marker, _ := c.archive.Markers().Read(t.Context(), catalog.Partition{TopicID: id})
		return marker.Reach.Next == 20
	})
	task := cluster.TierTask{Action: cluster.TierRevive, Names: []string{"t"}, TopicID: id, Partitions: []int32{0}, DryRun: true}
	expectRefusal := func(want string) {
		t.Helper()
		var result cluster.TierResult
		for !result.Done {
			result = c.brokers[1].tier.Perform(task)
		}
		if !strings.Contains(result.Error, want) {
			t.Errorf("%+v, want the error %q", result, want)
		}
	}
	c.perform(1, task)
	objects := c.segmentObjects()
	c.lose(func(key string) bool { return !isMarker(key) && key >= objects[len(objects)-3] })
	expectRefusal("copies up to offset 19")
	task.Force = true
	if got := c.perform(1, task).Partitions[0].Unusable; len(got) != 1 {
		t.Errorf("a forced restore leaves out %v", got)
	}
	c.awaitCalls(0, storetest.Get, ".json", objectstore.ErrDenied)
	expectRefusal("access is denied")
	c.store.SetHook(nil)
	c.store.Damage(fmt.Sprintf("understudy/%s.0.json", id), func(data []byte) []byte { return data[1:] })
	expectRefusal("is damaged")
}

func TestANewPartitionDoesNotBeginInAnEmptyStore(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 10)
	other := &storetest.Memory{}
	c.whileStopped(func(string) { c.archive = archive.Plain(other) })
	c.createTopic("new", 1, 1, map[string]*string{"remote.storage.enable": new("true")})
	c.until("a marker or a refusal", func() bool {
		status := c.brokers[1].tier.Status(c.brokers[1].logs.Get(cluster.TopicPartition{Topic: "new"}))
		return len(other.Objects()) > 0 || strings.Contains(fmt.Sprint(status), "copies of other partitions")
	})
	if len(other.Objects()) > 0 {
		t.Fatal("the new partition uses the empty store")
	}
	c.perform(1, cluster.TierTask{Action: cluster.TierClaim})
	c.until("both markers", func() bool { return len(other.Objects()) == 2 })
}

func TestTheAuditReadsNoSegment(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 20)
	var calls, reads atomic.Int32
	c.store.SetHook(func(_ context.Context, op storetest.Op, key string) storetest.Fault {
		if strings.HasSuffix(key, ".log") || strings.HasSuffix(key, ".indexes") {
			calls.Add(1)
			if op != storetest.Size {
				reads.Add(1)
			}
		}
		return storetest.Fault{}
	})
	c.until("rounds of the audit", func() bool { return calls.Load() > 20 })
	if reads.Load() > 0 {
		t.Errorf("%d reads", reads.Load())
	}
}

// withStaleReplica leaves broker 2 with some of 20 copied records, and with the catalog of that time. No broker runs.
func withStaleReplica(t *testing.T, records int) *tieredCluster {
	c := newTieredCluster(t, 2, 1, nil)
	c.await("the catalog", func(image *metadata.Image) bool { return image.AllLed(feed.Topic) })
	c.set("local.retention.ms", "-2")
	c.until("the setting", func() bool { return c.log(2, 0).Config().LocalRetentionMs != 1 })
	c.produce(0, 0, records)
	c.shutdown(2)
	c.reconnect()
	c.set("local.retention.ms", "1")
	c.fill(records, 20)
	c.shutdown(1)
	return c
}

func (c *tieredCluster) electStaleReplica() {
	c.start(2)
	c.reconnect()
	c.until("the elections", func() bool {
		_, _ = c.admin.ElectLeaders(c.t.Context(), kadm.ElectLiveReplica, nil) // the metadata show the result
		image := c.brokers[2].metadata.Image()
		return image.AllLed("t") && image.AllLed(feed.Topic)
	})
}

func TestAnUncleanLeaderContinuesAfterTheLastCopy(t *testing.T) {
	for _, records := range []int{0, 7} {
		t.Run(fmt.Sprint(records), func(t *testing.T) {
			c := withStaleReplica(t, records)
			c.electStaleReplica()
			c.produce(0, 20, 25)
			if end := c.log(2, 0).EndOffset(); end != 25 {
				t.Fatalf("the log ends at %d", end)
			}
			c.expect(0, 25)
			c.start(1)
			c.awaitLocalStart(0, 25)
			if lost := append(c.log(1, 0).Truncations(), c.log(2, 0).Truncations()...); len(lost) > 0 {
				t.Errorf("truncations: %+v", lost)
			}
		})
	}
}

func TestAnUncleanLeaderServesWithoutTheStoreInTheEnd(t *testing.T) {
	c := withStaleReplica(t, 7)
	c.refuse("down")
	c.electStaleReplica()
	c.produce(0, 7, 8)
	c.expect(0, 8)
}

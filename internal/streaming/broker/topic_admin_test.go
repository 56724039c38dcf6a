package broker

import (
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/metadata"
)

// TestLimitsOfTopics exceeds each limit, which must cost next to nothing, and then sends a valid
// request. docs/limits.md has a row for each limit.
func TestLimitsOfTopics(t *testing.T) {
	longtest.Slow(t)
	const placingMax = 4
	c, held := newTestCluster(t, 0, nil), holding{entered: make(chan struct{}), release: make(chan struct{})}
	c.authorizer = held
	c.start(1)
	c.awaitAlive(1)
	client := c.client()
	c.createTopic("t", 1, 1, nil)
	assignments := make([]kmsg.CreateTopicsRequestTopicReplicaAssignment, 100_001)
	for i := range assignments {
		assignments[i] = kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: []int32{1}}
	}
	for _, test := range []struct {
		name       string
		partitions int32
		factor     int16
		given      []kmsg.CreateTopicsRequestTopicReplicaAssignment
		topics     int
		want       *kerr.Error
		words      string
	}{
		{"two billion partitions", 2_000_000_000, 1, nil, 1, kerr.PolicyViolation, "At most 100000 can be created at once"},
		{"many topics", 50_000, 1, nil, 3, kerr.PolicyViolation, "150000"},
		{"given assignments", -1, -1, assignments, 1, kerr.PolicyViolation, "100001"},
		{"a node too large for ZooKeeper", 99_000, 1, nil, 1, kerr.PolicyViolation, "the ensemble takes 1048575"},
		{"replicas", 1, 32767, nil, 1, kerr.InvalidReplicationFactor, "larger than available brokers: 1"},
	} {
		for _, validateOnly := range []bool{true, false} {
			request := &kmsg.CreateTopicsRequest{TimeoutMillis: 20_000, ValidateOnly: validateOnly}
			for i := range test.topics {
				topic := kmsg.NewCreateTopicsRequestTopic()
				topic.Topic, topic.NumPartitions, topic.ReplicationFactor, topic.ReplicaAssignment = "x"+strings.Repeat("x", i),
					test.partitions, test.factor, test.given
				request.Topics = append(request.Topics, topic)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			response, err := request.RequestWith(t.Context(), client)
			runtime.ReadMemStats(&after)
			must.NoError(t, err)
			for _, answer := range response.Topics {
				if answer.ErrorCode != test.want.Code || answer.ErrorMessage == nil || !strings.Contains(*answer.ErrorMessage, test.words) {
					t.Errorf("%s (validated only: %v): %v, %v", test.name, validateOnly, kerr.ErrorForCode(answer.ErrorCode), *answer.ErrorMessage)
				}
			}
			if used := after.TotalAlloc - before.TotalAlloc; used > 200<<20 {
				t.Errorf("%s: %d MB were allocated", test.name, used>>20)
			}
		}
	}
	for count, words := range map[int]string{2_000_000_000: "At most 100000", 99_000: "the ensemble takes 1048575"} {
		grown, err := kadm.NewClient(client).UpdatePartitions(t.Context(), count, "t")
		if err != nil || !strings.Contains(grown["t"].ErrMessage, words) {
			t.Errorf("grown to %d: %+v, %v", count, grown, err)
		}
	}
	value := strings.Repeat("1:1,", 300_000) + "1:1"
	altered, err := kadm.NewClient(client).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "leader.replication.throttled.replicas", Value: &value}}, "t")
	if err != nil || !strings.Contains(altered[0].ErrMessage, "the ensemble takes 1048575") {
		t.Errorf("a configuration too large for ZooKeeper: %.300v, %v", altered, err)
	}
	var slow sync.WaitGroup
	for range placingMax {
		admin := kadm.NewClient(c.client())
		slow.Go(func() { _, _ = admin.ValidateCreateTopics(t.Context(), 1, 1, nil, "slow") })
		<-held.entered
	}
	created := make(chan error, 1)
	go func() {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, "sensible")
		created <- err
	}()
	if _, err := kadm.NewClient(c.client()).ListTopics(t.Context()); err != nil {
		t.Errorf("another client: %v", err)
	}
	select {
	case err := <-created:
		t.Errorf("created while as many as allowed place partitions: %v", err)
	default:
	}
	close(held.release)
	slow.Wait()
	if err := <-created; err != nil {
		t.Error(err)
	}
	c.await("the topic as it was", func(image *metadata.Image) bool { return len(image.Topic("t").Partitions) == 1 })
}

// holding is an Authorizer that holds a request to create the topic "slow" until release is closed.
type holding struct {
	access.Everybody
	entered, release chan struct{}
}

func (h holding) Allows(_ *access.Origin, operation access.Operation, resource access.Resource) bool {
	if operation == access.Create && resource.Name == "slow" {
		h.entered <- struct{}{}
		<-h.release
	}
	return operation != access.Create || resource != access.Cluster // so that each topic is checked
}

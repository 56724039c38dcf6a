package zkmode

import (
	"context"
	"maps"
	"testing"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// twoTopics is an ensemble with the topics "kept" and "marked". Its member lacks both until a sync.
type twoTopics struct {
	registry.Store
	synced bool
}

func (e *twoTopics) Do(_ context.Context, op zkclient.Op) zkclient.Result {
	e.synced = e.synced || op.Code == jute.OpSync
	switch {
	case op.Code == jute.OpSync, !e.synced && (op.Path == registry.PathTopics || op.Path == registry.PathDeleteTopics):
		return zkclient.Result{}
	case !e.synced:
		return zkclient.Result{Err: jute.NoNode}
	}
	children := map[string][]string{registry.PathTopics: {"kept", "marked"}, registry.PathDeleteTopics: {"marked"}}
	return zkclient.Result{Children: children[op.Path], Data: []byte(`{"version":1,"partitions":{"0":[1]}}`)}
}

func (e *twoTopics) DoAll(ctx context.Context, ops []zkclient.Op) (results []zkclient.Result) {
	for _, op := range ops {
		results = append(results, e.Do(ctx, op))
	}
	return results
}

func TestListingLeavesOutATopicThatIsBeingDeleted(t *testing.T) {
	for enabled, want := range map[bool]map[string]int{true: {"kept": 1}, false: {"kept": 1, "marked": 1}} {
		listing := &TopicListing{Broker: &Broker{Config: &config.Broker{DeleteTopics: enabled}, Registry: registry.New(&twoTopics{}, nil)}}
		if got, err := listing.count(t.Context(), metadata.New().Image()); err != nil || !maps.Equal(got, want) {
			t.Errorf("delete.topic.enable=%v: %v, %v", enabled, got, err)
		}
	}
}

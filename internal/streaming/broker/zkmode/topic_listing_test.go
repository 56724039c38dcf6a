package zkmode

import (
	"context"
	"maps"
	"testing"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// twoTopics is an ensemble with the topics "kept" and "marked".
type twoTopics struct{ registry.Store }

func (twoTopics) DoAll(_ context.Context, ops []zkclient.Op) (results []zkclient.Result) {
	children := map[string][]string{registry.PathTopics: {"kept", "marked"}, registry.PathDeleteTopics: {"marked"}}
	for _, op := range ops {
		results = append(results, zkclient.Result{Children: children[op.Path], Data: []byte(`{"version":1,"partitions":{"0":[1]}}`)})
	}
	return results
}

func TestListingLeavesOutATopicThatIsBeingDeleted(t *testing.T) {
	for enabled, want := range map[bool]map[string]int{true: {"kept": 1}, false: {"kept": 1, "marked": 1}} {
		listing := &TopicListing{Broker: &Broker{Config: &config.Broker{DeleteTopics: enabled}, Registry: registry.New(twoTopics{}, nil)}}
		if got, err := listing.count(t.Context(), metadata.New().Image()); err != nil || !maps.Equal(got, want) {
			t.Errorf("delete.topic.enable=%v: %v, %v", enabled, got, err)
		}
	}
}

package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// To read all metadata from every broker would take minutes in a large cluster. So brokers first tell a digest. Only
// those with another one than the controller's are read, and those without any, such as Apache's.

const (
	// lagMax is how long a broker may take to learn of a change.
	lagMax = 2 * time.Second
	// factsAtATime bounds the partitions in the answers that are in flight together.
	factsAtATime = 500_000
	// lackingMax bounds the facts that are watched at one broker.
	lackingMax = 10_000
)

// readOutdated notes the brokers whose metadata keep differing from the controller's.
func (s *ClusterState) readOutdated(ctx context.Context, client *Client) {
	if !s.Runs(s.Controller) || s.Unanswered[s.Controller] != nil {
		return
	}
	others := slices.DeleteFunc(slices.Clone(s.Brokers), func(id int32) bool { return id == s.Controller || s.Unanswered[id] != nil })
	if others = withOtherDigests(ctx, client, s.Controller, others); len(others) == 0 {
		return
	}
	current := factsOf(askOne(ctx, client, metadataRequest(nil), s.Controller))
	if current == nil {
		s.noteUnread("the metadata", []int32{s.Controller})
		return
	}
	outdated, turns := make([]bool, len(others)), make(chan struct{}, max(2, factsAtATime/len(current)))
	var asking sync.WaitGroup
	for i, id := range others {
		asking.Go(func() {
			turns <- struct{}{}
			lacking := lackingAt(ctx, client, id, current)
			<-turns
			outdated[i] = staysBehind(ctx, client, id, s.Controller, lacking)
		})
	}
	asking.Wait()
	for i, id := range others {
		if outdated[i] {
			s.Outdated = append(s.Outdated, id)
		}
	}
}

// withOtherDigests returns the brokers that answer, and whose digests do not show that they agree with the controller.
// It asks again while changes may be on their way.
func withOtherDigests(ctx context.Context, client *Client, controller int32, ids []int32) (differing []int32) {
	const attempts = 3
	agreed := map[string]bool{}
	for attempt := 0; attempt < attempts && len(ids) > 0 && (attempt == 0 || pause(ctx)); attempt++ {
		asked := append([]int32{controller}, ids...)
		answers := make([]*kmsg.MetadataResponse, len(asked))
		var asking sync.WaitGroup
		for i, id := range asked {
			request := metadataRequest([]kmsg.MetadataRequestTopic{})
			request.UnknownTags.Set(cluster.DigestTag, nil)
			asking.Go(func() { answers[i] = askOne(ctx, client, request, id) })
		}
		asking.Wait()
		if digestOf(answers[0]) == "" {
			break
		}
		agreed[digestOf(answers[0])], ids = true, nil
		for i, answer := range answers {
			switch digest := digestOf(answer); {
			case answer == nil, agreed[digest]:
			case digest == "":
				differing = append(differing, asked[i])
			default:
				ids = append(ids, asked[i])
			}
		}
	}
	return slices.Sorted(slices.Values(append(differing, ids...)))
}

// digestOf represents all facts that a broker would tell, or is "". A leader that is not alive is told as none.
func digestOf(answer *kmsg.MetadataResponse) string {
	if answer == nil {
		return ""
	}
	leaders, told := cluster.Tagged(&answer.UnknownTags, cluster.DigestTag)
	if !told {
		return ""
	}
	return fmt.Sprintf("%x %d %v", leaders, answer.ControllerID, listedBrokers(answer))
}

// pause waits for news to spread: Kafka's protocol has no event for it. It reports whether the context lasts.
func pause(ctx context.Context) bool {
	select {
	case <-time.After(lagMax / 10):
		return true
	case <-ctx.Done():
		return false
	}
}

// lackingAt returns some of the facts that a broker lacks; none if it does not answer.
func lackingAt(ctx context.Context, client *Client, id int32, current map[fact]bool) map[fact]bool {
	if ctx.Err() != nil {
		return nil
	}
	own, lacking := factsOf(askOne(ctx, client, metadataRequest(nil), id)), map[fact]bool{}
	for f := range current {
		if own != nil && !own[f] && len(lacking) < lackingMax {
			lacking[f] = true
		}
	}
	return lacking
}

// staysBehind reports whether a broker lacks one of some facts for lagMax, while that fact holds at the controller.
func staysBehind(ctx context.Context, client *Client, id, controller int32, lacking map[fact]bool) bool {
	for began := time.Now(); time.Since(began) < lagMax; {
		if len(lacking) == 0 || !pause(ctx) {
			return false
		}
		own := factsOf(askOne(ctx, client, requestAbout(lacking), id))
		maps.DeleteFunc(lacking, func(f fact, _ bool) bool { return own == nil || own[f] })
	}
	later := factsOf(askOne(ctx, client, requestAbout(lacking), controller))
	maps.DeleteFunc(lacking, func(f fact, _ bool) bool { return !later[f] })
	return len(lacking) > 0
}

// requestAbout asks only for the topics of some facts.
func requestAbout(facts map[fact]bool) *kmsg.MetadataRequest {
	named, topics := map[string]bool{"": true}, []kmsg.MetadataRequestTopic{}
	for f := range facts {
		if !named[f.topic] {
			named[f.topic], topics = true, append(topics, kmsg.MetadataRequestTopic{Topic: &f.topic})
		}
	}
	return metadataRequest(topics)
}

// fact is who leads a partition, or without a topic, who is the controller.
type fact struct {
	topic                          string
	partition, leader, leaderEpoch int32
}

// factsOf returns nil without an answer.
func factsOf(answer *kmsg.MetadataResponse) map[fact]bool {
	if answer == nil {
		return nil
	}
	facts := map[fact]bool{{leader: answer.ControllerID}: true}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if topic.Topic != nil {
				facts[fact{*topic.Topic, p.Partition, p.Leader, p.LeaderEpoch}] = true
			}
		}
	}
	return facts
}

package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
)

func fetchOf(sessionID, epoch int32, partitions ...int32) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.SetVersion(12)
	request.SessionID, request.SessionEpoch = sessionID, epoch
	topic := kmsg.FetchRequestTopic{Topic: "t"}
	for _, number := range partitions {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition = number
		topic.Partitions = append(topic.Partitions, partition)
	}
	if len(partitions) > 0 {
		request.Topics = append(request.Topics, topic)
	}
	return request
}

func numbers(fetch *sessionFetch) (out []int32) {
	for _, partition := range fetch.Parts {
		out = append(out, partition.Part.TP.Partition)
	}
	return out
}

func TestFetchSessions(t *testing.T) {
	now := time.Unix(1000, 0)
	table := NewFetchSessions(2)
	open := func(request *kmsg.FetchRequest, want error) *sessionFetch {
		t.Helper()
		fetch, err := table.open(12, request, false, now)
		if !errors.Is(err, want) {
			t.Fatalf("err = %v, want %v", err, want)
		}
		return fetch
	}
	if fetch := open(fetchOf(0, -1, 0), nil); fetch.SessionID() != 0 {
		t.Fatal("got a session without asking for one")
	}
	full := open(fetchOf(0, 0, 0, 1), nil)
	id := full.SessionID()
	if id == 0 || full.incremental {
		t.Fatalf("no session: %+v", full)
	}
	for _, p := range full.Parts {
		if !full.hasNews(p, &FetchResult{HighWatermark: 5}) {
			t.Fatal("a full answer must hold everything")
		}
	}
	next := open(fetchOf(id, 1), nil)
	if got := numbers(next); len(got) != 2 {
		t.Fatalf("session holds %v", got)
	}
	for i, p := range next.Parts {
		result := &FetchResult{HighWatermark: 5 + cluster.Offset(i)}
		if next.hasNews(p, result) != (i == 1) {
			t.Fatalf("partition %d: wrong about its news", i)
		}
	}
	open(fetchOf(id, 1), kerr.InvalidFetchSessionEpoch)
	open(fetchOf(12345, 1), kerr.FetchSessionIDNotFound)

	added := fetchOf(id, 2, 7)
	forgotten := kmsg.FetchRequestForgottenTopic{Topic: "t", Partitions: []int32{0, 1}}
	added.ForgottenTopics = append(added.ForgottenTopics, forgotten)
	if got := numbers(open(added, nil)); len(got) != 1 || got[0] != 7 {
		t.Fatalf("session holds %v", got)
	}
	// An error is always news, and so is the first result after it.
	fetch := open(fetchOf(id, 3), nil)
	for _, result := range []*FetchResult{{Err: kerr.NotLeaderForPartition}, {Err: kerr.NotLeaderForPartition}, {HighWatermark: 0}} {
		if !fetch.hasNews(fetch.Parts[0], result) {
			t.Fatalf("%+v is news", result)
		}
	}
	if fetch.hasNews(fetch.Parts[0], &FetchResult{}) {
		t.Fatal("an unchanged result counts as news")
	}
	if !fetch.hasNews(fetch.Parts[0], &FetchResult{HighWatermark: 1, Diverging: &DivergingEpoch{}}) ||
		!fetch.hasNews(fetch.Parts[0], &FetchResult{HighWatermark: 1}) {
		t.Fatal("a follower that has truncated does not learn the high watermark")
	}
	// The last partition forgotten ends the session.
	last := fetchOf(id, 4)
	last.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: []int32{7}}}
	if fetch := open(last, nil); fetch.SessionID() != 0 || len(fetch.Parts) != 0 {
		t.Fatalf("%+v", fetch)
	}
	open(fetchOf(id, 5), kerr.FetchSessionIDNotFound)
}

func TestFetchSessionEviction(t *testing.T) {
	now := time.Unix(1000, 0)
	table := NewFetchSessions(1)
	first := table.add(false, false, 1, now)
	if first == nil || table.add(false, false, 1, now.Add(time.Minute)) != nil {
		t.Fatal("the bound does not hold")
	}
	if table.add(true, false, 1, now.Add(time.Minute)) == nil || table.find(first.id, now) != nil {
		t.Fatal("a follower did not get a consumer's place")
	}
	if table.add(true, false, 1, now.Add(time.Minute)) != nil {
		t.Fatal("a follower got another's place")
	}
	if table.add(false, false, 1, now.Add(time.Hour)) == nil {
		t.Fatal("an idle session was not evicted")
	}
}

func TestOnlyIdleSessionsEnd(t *testing.T) {
	now := time.Unix(1000, 0)
	table := NewFetchSessions(2)
	busy, idle := table.add(false, false, 1, now), table.add(false, false, 1, now)
	table.find(busy.id, now.Add(time.Hour))
	table.EndIdle(now.Add(time.Minute))
	if busy.ended || !idle.ended || len(table.byID) != 1 {
		t.Errorf("ended: the busy one %v, the idle one %v; %d are left", busy.ended, idle.ended, len(table.byID))
	}
}

// A follower's session looks only at a few partitions of an idle topic, in turn. An append makes
// its partition busy again.
func TestIdleSessionsFallQuiet(t *testing.T) {
	longtest.Slow(t)
	const partitions = 120
	c := newTestCluster(t, 2, nil)
	for number := range int32(partitions) {
		c.elect(cluster.TopicPartition{Topic: "t", Partition: number}, 1, ids(1, 2))
	}
	sessions := c.brokers[1].sessions
	c.eventually("a session has all partitions, and few are busy", func() bool {
		sessions.mu.Lock()
		defer sessions.mu.Unlock()
		for _, session := range sessions.byID {
			session.mu.Lock()
			busy, all := session.busy.Len(), len(session.all)
			session.mu.Unlock()
			if all == partitions && busy <= 2*reviewCount {
				return true
			}
		}
		return false
	})
	for number := range int32(partitions) {
		c.mustProduce(1, cluster.TopicPartition{Topic: "t", Partition: number}, "a")
	}
}

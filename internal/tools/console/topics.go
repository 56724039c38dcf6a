package console

import (
	"context"

	"understudy/internal/tools/admin"
)

type topicRow struct {
	Name       string
	Partitions int
	Replicas   int
	Trouble    trouble
	traffic
	Records, Bytes int64 // -1: not known
	Tiers          admin.TopicTiers
}

type topicList struct {
	pager
	Rows     []topicRow
	Internal bool // whether the topics of the brokers are shown, and not those of users
	Others   int  // how many the other list has
}

func showTopics(_ context.Context, r *request) (*page, error) {
	query := r.URL.Query()
	list := topicList{Internal: query.Has("internal")}
	health, flow, matches := r.health, r.recentFlow(), search(query.Get("q"))
	topics := make([]*admin.Topic, 0, len(r.cluster.urgent))
	for _, topic := range r.cluster.urgent {
		if topic.Internal != list.Internal {
			list.Others++
		} else if matches(topic.Name) {
			topics = append(topics, topic)
		}
	}
	switch query.Get("sort") {
	case "rate":
		largestFirst(topics, func(t *admin.Topic) float32 { return flow.topic(t.Name).In.last() })
	case "read":
		largestFirst(topics, func(t *admin.Topic) float32 { return flow.topic(t.Name).Out.last() })
	case "size":
		largestFirst(topics, func(t *admin.Topic) int64 { return health.topicBytes(t.Name) })
	case "records":
		largestFirst(topics, func(t *admin.Topic) int64 { return flow.records(t.Name) })
	case "partitions":
		largestFirst(topics, func(t *admin.Topic) int { return len(t.Partitions) })
	}
	topics, list.pager = paged(r, topics, len(r.cluster.Topics)-list.Others)
	for _, t := range topics {
		list.Rows = append(list.Rows, topicRow{
			t.Name, len(t.Partitions), t.Factor(), r.cluster.troubles[t.Name], flow.topic(t.Name), flow.records(t.Name), health.topicBytes(t.Name),
			health.tiers(t.Name),
		})
	}
	return &page{Title: "Topics", Section: "topics", Live: true, Body: list}, nil
}

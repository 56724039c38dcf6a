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
}

type topicList struct {
	pager
	Rows     []topicRow
	Internal bool // whether the topics of the brokers are shown, and not those of users
	Others   int  // how many the other list has
	Sort     string
}

// Keep returns what a search does not change.
func (l topicList) Keep() map[string]string {
	keep := map[string]string{"sort": l.Sort}
	if l.Internal {
		keep["internal"] = "1"
	}
	return keep
}

// By returns the address of the list in another order.
func (l topicList) By(sort string) string {
	keep := l.Keep()
	keep["sort"] = sort
	return addressWith(keep, l.Query)
}

func showTopics(ctx context.Context, r *request) (*page, error) {
	found, err := r.viewer.current(ctx)
	if err != nil {
		return nil, err
	}
	query := r.URL.Query()
	list := topicList{Internal: query.Has("internal"), Sort: query.Get("sort")}
	health, _ := r.viewer.health.get(ctx) // sizes are left out
	flow := r.viewer.measured(ctx)
	matches := search(query.Get("q"))
	topics := make([]*admin.Topic, 0, len(found.urgent))
	for _, topic := range found.urgent {
		if topic.Internal != list.Internal {
			list.Others++
		} else if matches(topic.Name) {
			topics = append(topics, topic)
		}
	}
	switch list.Sort {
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
	topics, list.pager = paged(r, topics, len(found.Topics)-list.Others)
	for _, t := range topics {
		list.Rows = append(list.Rows, topicRow{
			t.Name, len(t.Partitions), replicasOf(t), found.troubles[t.Name], flow.topic(t.Name), flow.records(t.Name), health.topicBytes(t.Name),
		})
	}
	return &page{Title: "Topics", Section: "topics", Live: true, Body: list}, nil
}

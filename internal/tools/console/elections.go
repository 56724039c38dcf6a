package console

import (
	"context"
	"maps"
	"slices"
	"strings"
)

const eventsMax = 200

// timeline is a list of elections on a page.
type timeline struct {
	Query  string
	Events []event
	More   bool   // there are older ones
	Absent string // why there are none
}

func showElections(ctx context.Context, r *request) (*page, error) {
	found, err := r.viewer.current(ctx)
	if err != nil {
		return nil, err
	}
	return &page{Title: "Elections", Section: "elections", Live: true, Body: r.timeline(ctx, found, r.URL.Query().Get("q"), eventsMax)}, nil
}

func (r *request) timeline(ctx context.Context, found *clusterSnapshot, query string, most int) timeline {
	past, err := r.ensemble.history.get(ctx)
	matches := search(query)
	events := past.events(r.viewer.sees(ctx, found), most+1, func(e *event) bool {
		return query == "" || matches(e.Sentence()+" "+e.Names()+" "+strings.Join(slices.Collect(maps.Keys(e.Partitions)), " "))
	})
	t := timeline{Query: query, Events: events[:min(len(events), most)], More: len(events) > most}
	switch {
	case err != nil:
		t.Absent = "The coordinators have the elections, and this console does not reach them."
	case query != "":
		t.Absent = "No election matches."
	case past.written == 0 && found.partitions > 0:
		t.Absent = "No election is on record. Only understudy's controllers keep one."
	default:
		t.Absent = "No partition has changed its leader so far."
	}
	return t
}

// sees returns which topics the user may know of; nil: all, including deleted ones.
func (v *viewer) sees(ctx context.Context, found *clusterSnapshot) func(topic string) bool {
	if found.partial {
		return nil
	}
	if may, err := v.rights.get(ctx); may && err == nil {
		return nil
	}
	return func(topic string) bool { return found.Topic(topic) != nil }
}

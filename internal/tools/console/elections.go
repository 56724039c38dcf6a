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

func showElections(_ context.Context, r *request) (*page, error) {
	return &page{Title: "Elections", Section: "elections", Live: true, Body: r.timeline(r.URL.Query().Get("q"), eventsMax)}, nil
}

func (s *snapshot) timeline(query string, most int) timeline {
	matches := search(query)
	events := s.history.events(s.sees(), most+1, func(e *event) bool {
		return query == "" || matches(e.Sentence()+" "+e.Names()+" "+strings.Join(slices.Collect(maps.Keys(e.Partitions)), " "))
	})
	t := timeline{Query: query, Events: events[:min(len(events), most)], More: len(events) > most}
	switch {
	case s.errs[historyPart] != nil:
		t.Absent = "The coordinators have the elections, and this console does not reach them."
	case query != "":
		t.Absent = "No election matches."
	case s.history.written == 0 && s.cluster.partitions > 0:
		t.Absent = "No election is on record. Only understudy's controllers keep one."
	default:
		t.Absent = "No partition has changed its leader so far."
	}
	return t
}

// sees returns which topics the user may know of; nil: all, including deleted ones.
func (s *snapshot) sees() func(topic string) bool {
	if s.cluster.partial || s.mayAlter && s.errs[rightsPart] == nil {
		return nil
	}
	return func(topic string) bool { return s.cluster.Topic(topic) != nil }
}

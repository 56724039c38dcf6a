package console

import (
	"slices"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestAFailureIsListedOnce(t *testing.T) {
	died := func(topic string, to cluster.BrokerID, gapMs int64) journal.Change {
		return journal.Change{
			Decision: journal.Decision{Cause: journal.Died, Rule: journal.InSync, From: 2, To: to}, GapMs: gapMs,
			Count: 1, Partitions: map[string]journal.Spans{topic: {{}}},
		}
	}
	h := &history{recorded: eventsOf([]journal.Wave{
		{At: time.Unix(1, 0), Changes: []journal.Change{died("a", 1, 10)}},
		{At: time.Unix(2, 0), Changes: []journal.Change{died("a", 3, 20), died("b", -1, 0), died("c", 1, 30)}},
	})}
	const leaderless, earlier = "broker 2 died; no replica could take over: b-0", "broker 2 died; broker 1 took over after 10 ms: a-0"
	for hidden, want := range map[string][]string{
		"":  {"broker 2 died; brokers 1 and 3 took over after 30 ms: a-0 and c-0", leaderless, earlier},
		"c": {"broker 2 died; broker 3 took over after 20 ms: a-0", leaderless, earlier},
	} {
		var got []string
		for _, e := range h.events(func(topic string) bool { return topic != hidden }, eventsMax, func(*event) bool { return true }) {
			got = append(got, e.Sentence()+": "+e.Names())
		}
		if !slices.Equal(got, want) {
			t.Errorf("without topic %q: got %q, want %q", hidden, got, want)
		}
	}
}

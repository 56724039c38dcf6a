package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/doctor"
)

// history is what controllers and brokers have written down at the ensemble.
type history struct {
	written      int64 // the zxid of the last write to the journal; 0: there is no journal
	sequence     int64 // of its last wave
	waves        []journal.Wave
	recorded     []event // of the waves, newest first
	unrecorded   []event // after them: elections that only the states of partitions reveal
	unreachable  []journal.Unreachable
	displaced    []journal.Holding
	unresponsive journal.Verdict
	sick         journal.Sickness
	brokenLinks  doctor.Findings
	doubt        string // see journal.Account
}

// event is one decision for several partitions.
type event struct {
	journal.Change
	At      time.Time
	changes []journal.Change // Change, and those that were joined to it
	names   func() string
}

func newEvent(at time.Time, changes ...journal.Change) event {
	return event{changes[0], at, changes, sync.OnceValue(func() string { return journal.Names(changes) })}
}

// Sentence says what happened, and which brokers took over.
func (e *event) Sentence() string { return journal.Sentence(e.changes) }

// join adds an event to a list. One failure gives a broker's partitions to several others, but is listed once.
func join(list []event, e event) []event {
	ordinary := func(e *event) bool { return !e.Severe() && e.Cause != journal.Unrecorded }
	for i := range list {
		if same := &list[i]; same.At.Equal(e.At) && same.From == e.From && same.Cause == e.Cause && ordinary(same) && ordinary(&e) {
			*same = newEvent(e.At, slices.Concat(same.changes, e.changes)...)
			return list
		}
	}
	return append(list, e)
}

// Names lists the first partitions.
func (e *event) Names() string { return e.names() }

// Severe reports whether records may be lost, or there is no leader.
func (e *event) Severe() bool { return e.To < 0 || e.Rule.Lossy() }

// eventsOf returns the elections of waves, newest first.
func eventsOf(waves []journal.Wave) []event {
	var events []event
	for _, wave := range slices.Backward(waves) {
		for _, change := range wave.Summary() {
			events = append(events, newEvent(wave.At, change))
		}
	}
	return events
}

// readHistory reads the journal if it has changed.
func (s *snapshot) readHistory(ctx context.Context, session *zkclient.Client) (h *history, err error) {
	h, last, reg := &history{}, s.history, registryOf(session)
	if h.written, err = journalWritten(ctx, session); err != nil {
		return nil, err
	}
	if last != nil && last.written == h.written {
		h.sequence, h.waves, h.recorded = last.sequence, last.waves, last.recorded
	} else {
		kept, err := reg.Journal(ctx)
		if err != nil {
			return nil, err
		}
		h.sequence, h.waves, h.recorded = kept.Last(), kept.Waves, eventsOf(kept.Waves)
	}
	present := journal.Overview{Waves: h.waves}
	since := time.Now().Add(-journal.Recent)
	if h.written == 0 {
		h.doubt = "there is no journal of elections"
	}
	if overview := s.overview; overview != nil {
		if !overview.Began.IsZero() { // otherwise it may be older than the journal
			h.doubt = cmp.Or(h.doubt, overview.Unrecorded(since))
		}
		missed := unrecorded(overview.Waves, h.sequence)
		h.unrecorded, present.Waves = eventsOf(missed), slices.Concat(h.waves, missed)
	}
	if present.Controller, err = reg.Controller(ctx, false); err != nil {
		return nil, err
	}
	if present.Brokers, err = reg.Brokers(ctx, false); err != nil {
		return nil, err
	}
	h.doubt = cmp.Or(present.Account(since).Doubt, h.doubt)
	view, err := reg.Health(ctx)
	if err != nil {
		return nil, err
	}
	h.unresponsive, h.sick = view.Verdict, view.Sick
	h.brokenLinks = doctor.CheckLinks(brokerIDs(present.Brokers), h.unresponsive, h.sick, view.Reports)
	if h.displaced, err = reg.DisplacedAddresses(ctx); err != nil {
		return nil, err
	}
	h.unreachable, err = reg.Unreachable(ctx)
	return h, err
}

// unrecorded returns the waves of an overview that have no record. If the journal has grown since, they have one now.
func unrecorded(waves []journal.Wave, sequence int64) []journal.Wave {
	var seen int64
	for len(waves) > 0 && waves[0].Zxid != 0 {
		seen, waves = waves[0].Sequence, waves[1:]
	}
	if seen != sequence {
		return nil
	}
	return waves
}

// journalWritten returns the zxid of the last write to the journal, without reading its records.
func journalWritten(ctx context.Context, session *zkclient.Client) (zxid int64, err error) {
	listing := session.Do(ctx, zkclient.Children(registry.PathElections, false))
	if listing.Err != nil && !errors.Is(listing.Err, jute.NoNode) {
		return 0, listing.Err
	}
	ops := make([]zkclient.Op, len(listing.Children))
	for i, name := range listing.Children {
		ops[i] = zkclient.Exists(registry.PathElections+"/"+name, false)
	}
	for _, result := range session.DoAll(ctx, ops) {
		zxid = max(zxid, int64(result.Stat.Mzxid))
	}
	return zxid, nil
}

// events returns the newest elections that are wanted. Only those of the topics that the user sees are among them;
// sees is nil if the user sees all. h may be nil.
func (h *history) events(sees func(topic string) bool, most int, wanted func(*event) bool) []event {
	if h == nil {
		return nil
	}
	var found []event
	for _, list := range [][]event{h.unrecorded, h.recorded} {
		for i := 0; i < len(list) && len(found) < most; i++ {
			// wanted is asked again, so that a search cannot find out the names of hidden topics.
			if wanted(&list[i]) {
				if seen := list[i].only(sees); seen.Count > 0 && wanted(&seen) {
					found = join(found, seen)
				}
			}
		}
	}
	return found
}

// only returns the part of an event that is about some topics.
func (e *event) only(sees func(topic string) bool) event {
	if sees == nil {
		return *e
	}
	change := e.Change
	change.Count, change.Partitions = 0, map[string]journal.Spans{}
	for topic, spans := range e.Partitions {
		if sees(topic) {
			change.Partitions[topic] = spans
			for _, span := range spans {
				change.Count += int(span.Last-span.First) + 1
			}
		}
	}
	return newEvent(e.At, change)
}

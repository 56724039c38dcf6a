package standby

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
)

// term is a broker's work for one source, with one address and one rate.
type term struct {
	*Standby
	began   plan.State
	runner  background.Runner
	running context.Context
	source  *source.Cluster
	failure atomic.Pointer[error] // of the last attempt to read the source's metadata; nil: none

	copier  *copier
	manager *manager
}

func (t *term) serves(state *plan.State) bool {
	return t != nil && state.Role.IsStandby() && state.SinceMs == t.began.SinceMs && state.Source == t.began.Source && state.Rate == t.began.Rate
}

// runTerms begins a term after the last one has ended, so that one copier knows all appends.
func (s *Standby) runTerms(ctx context.Context) {
	for ctx.Err() == nil {
		if state := s.state.Load(); state.Role.IsStandby() {
			s.runTerm(ctx, &state.State)
		} else {
			s.runner.Wait(ctx, time.Time{}, s.changed.Ready())
		}
	}
}

func (s *Standby) runTerm(ctx context.Context, state *plan.State) {
	running, stop := context.WithCancel(ctx)
	t := &term{Standby: s, began: *state, runner: s.NewRunner(), running: running}
	t.source = source.New(s.Open(state.Source), state.SourceID, t.runner)
	t.copier, t.manager = newCopier(t), newManager(t)
	t.runner.Go(t.watchSource)
	t.runner.Go(t.copier.run)
	t.runner.Go(t.copier.measure)
	t.runner.Go(t.manager.run)
	s.term.Store(t)
	for t.serves(&s.state.Load().State) && s.runner.Wait(ctx, time.Time{}, s.changed.Ready()) {
		t.copier.wake.Wake()
	}
	s.term.Store(nil)
	stop()
	t.runner.Stop()
	t.source.Close()
	t.runner.Join()
}

// follows reports whether the copy may append.
func (t *term) follows() bool {
	state := &t.state.Load().State
	return t.running.Err() == nil && state.Role == plan.Following && t.serves(state)
}

const (
	// How often the controller's broker reads the source's metadata, and the others. Failures make them read sooner.
	managerPeriod, othersPeriod = time.Second, 5 * time.Second
	// For background.Rest, in the loops that read a large source.
	restFactor = 5
	restMin    = 100 * time.Millisecond
)

func (t *term) watchSource(ctx context.Context) {
	for ctx.Err() == nil && t.state.Load().Loss == nil {
		began := t.runner.Now()
		_, err := t.source.Refresh(ctx)
		rest := max(restMin, background.Rest(restFactor, t.runner.Now().Sub(began)))
		switch was := t.failure.Load(); {
		case err != nil:
			if rest = 5 * restMin; was == nil && ctx.Err() == nil {
				t.Logger.Warn("the source does not answer", "source", t.began.Source, "error", err)
			}
			t.failure.Store(&err)
		case was != nil:
			t.Logger.Info("the source answers again", "source", t.began.Source)
			t.failure.Store(nil)
		}
		t.copier.wake.Wake()
		t.manager.wake.Wake()
		background.Sleep(ctx, t.runner, rest)
		period := othersPeriod
		if t.Controls() || err != nil {
			period = managerPeriod
		}
		t.runner.Wait(ctx, began.Add(period), t.source.Outdated.Ready())
	}
}

// readNotes returns the notes of this term: of some topics, or of all for nil. void are the other topics with a note.
func (t *term) readNotes(ctx context.Context, topics []string) (notes map[string]*plan.Note, void []string, err error) {
	stored, err := t.Registry.StandbyNotes(ctx, topics)
	notes = map[string]*plan.Note{}
	for topic, data := range stored {
		if note := t.decodeNote(data); note != nil {
			notes[topic] = note
		} else {
			void = append(void, topic)
		}
	}
	slices.Sort(void)
	return notes, void, err
}

// decodeNote returns nil for a note that is void. The manager then writes one that demands a comparison.
func (t *term) decodeNote(data []byte) *plan.Note {
	note := &plan.Note{}
	if json.Unmarshal(data, note) != nil || note.SinceMs != t.began.SinceMs {
		return nil
	}
	return note
}

var errNoNote = errors.New("the topic has no note")

// changeNote stores what change makes of a note, or of nil, and returns that. If it is nil, the error is errNoNote.
func (t *term) changeNote(ctx context.Context, in *registry.Registry, topic string, change func(*plan.Note) *plan.Note) (note *plan.Note, err error) {
	err = in.UpdateStandbyNote(ctx, topic, func(data []byte) ([]byte, error) {
		if note = change(t.decodeNote(data)); note == nil {
			return nil, errNoNote
		}
		return json.Marshal(note)
	})
	return note, err
}

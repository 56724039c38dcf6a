package controller

import (
	"testing"
	"time"

	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// awaitElection waits for a record with a cause.
func (b *scriptedBroker) awaitElection(cause journal.Cause) (*journal.Wave, *journal.Change) {
	t := b.s.t
	t.Helper()
	for deadline := time.Now().Add(awaitLimit); ; time.Sleep(time.Millisecond) {
		kept, err := b.registry.Journal(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for w := range kept.Waves {
			for c := range kept.Waves[w].Changes {
				if kept.Waves[w].Changes[c].Cause == cause {
					return &kept.Waves[w], &kept.Waves[w].Changes[c]
				}
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("there is no record with the cause %q: %+v", cause, kept)
		}
	}
}

// TestNextControllerContinuesTheJournal: a controller records its elections, and the next
// controller adds those that have no record.
func TestNextControllerContinuesTheJournal(t *testing.T) {
	s := newStage(t, 3)
	controller := s.awaitController(0)
	victim := s.brokers[1+controller.id%3]
	heir := s.brokers[1+victim.id%3]
	s.createTopic("t", ids(victim.id, heir.id))
	s.awaitLeader(heir.id, victim.id, "t")
	controller.controller.AwaitAnswers(t.Context()) // the journal has the new partition

	victim.silence()
	wave, change := heir.awaitElection(journal.Died)
	if wave.Controller != controller.id || wave.ControllerEpoch != 1 || change.From != victim.id || change.To != heir.id ||
		change.Gap() <= 0 || !change.Partitions["t"].Contains(0) {
		t.Errorf("record %+v", wave)
	}

	// As if the controller had died before it wrote that.
	path := registry.PathElections + "/1"
	if err := heir.registry.Execute(t.Context(), nil, []registry.Op{{Kind: registry.OpDelete, Path: path, Version: registry.AnyVersion}})[0].Err; err != nil {
		t.Fatal(err)
	}
	controller.stop()
	wave, change = heir.awaitElection(journal.Unrecorded)
	if wave.ControllerEpoch != 1 || change.From != victim.id || change.To != heir.id || wave.At.IsZero() {
		t.Errorf("record %+v", wave)
	}
}

// An early election is written after the takeover has compared the journal with the states. It must not count as missing.
func TestEarlyElectionsAreRecorded(t *testing.T) {
	s := newStageThatIsTold(t, 3, true)
	victim := s.awaitController(0)
	heir := s.brokers[1+victim.id%3]
	s.createTopic("t", ids(victim.id, heir.id))
	s.awaitLeader(heir.id, victim.id, "t")
	victim.controller.AwaitAnswers(t.Context())
	s.awaitWatched(victim)

	victim.silence()
	wave, change := heir.awaitElection(journal.Died)
	if wave.Sequence != 1 || wave.ControllerEpoch != 2 || change.From != victim.id || change.To != heir.id || change.Gap() <= 0 {
		t.Errorf("record %+v", wave)
	}
}

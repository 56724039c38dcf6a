package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/schemas/service"
)

// ledger has what clients were told.
type ledger struct {
	sync.Mutex
	t        *testing.T
	schemas  map[int]string    // by id, also of deleted schemas
	versions map[string]answer // by path, of the subjects that are never deleted
	erased   []int             // ids
	progress chan struct{}     // a value for each acknowledgement, if the test is waiting
}

func (l *ledger) note(subject, name string, a answer) {
	if a.status != 200 {
		if a.status != 0 && a.fields.Code != 50002 { // only a killed instance or a timeout may fail
			l.t.Errorf("registering %s in %s: %s", name, subject, a.body)
		}
		return
	}
	l.Lock()
	defer l.Unlock()
	if known := l.schemas[a.fields.ID]; known != "" && known != schemaOf(name) {
		l.t.Errorf("id %d names %s and %s", a.fields.ID, known, schemaOf(name))
	}
	l.schemas[a.fields.ID] = schemaOf(name)
	if path := fmt.Sprintf("/subjects/%s/versions/%d", subject, a.fields.Version); strings.HasPrefix(subject, "kept") {
		if known, found := l.versions[path]; found && known.fields != a.fields {
			l.t.Errorf("%s is %s and %s", path, known.body, a.body)
		}
		l.versions[path] = a
	}
	select {
	case l.progress <- struct{}{}:
	default:
	}
}

// write registers schemas in shared subjects. Each third one goes into a subject of its own, which it then deletes.
func (l *ledger) write(ctx context.Context, writer int, to *atomic.Pointer[instance]) {
	for n := 0; ctx.Err() == nil; n++ {
		i, name, subject := to.Load(), fmt.Sprintf("w%d_%d", writer, n), fmt.Sprint("kept", n/20)
		if n%3 == 0 {
			subject = name
		}
		a := <-i.registerLater(subject, name)
		l.note(subject, name, a)
		if a.status == 200 && subject == name && i.call("DELETE", "/subjects/"+name, "").status == 200 &&
			i.call("DELETE", "/subjects/"+name+"?permanent=true", "").status == 200 {
			l.Lock()
			l.erased = append(l.erased, a.fields.ID)
			l.Unlock()
		}
	}
}

func (l *ledger) awaitProgress() {
	l.t.Helper()
	for range 6 {
		select {
		case <-l.progress:
		case <-time.After(harness.MaxWait):
			l.t.Fatal("no registration succeeds")
		}
	}
}

func (l *ledger) check(i *instance) {
	l.t.Helper()
	for path, a := range l.versions {
		if got := i.call("GET", path, ""); got.fields != a.fields {
			l.t.Errorf("%s was %s, and is %s", path, a.body, got.body)
		}
	}
	for _, id := range l.erased {
		i.expect("GET", fmt.Sprint("/schemas/ids/", id), "", `"error_code":40403`)
	}
}

func TestConcurrentWritersUnderFaults(t *testing.T) { playFaults(t, 1) }

func TestConcurrentWritersUnderManyFaults(t *testing.T) {
	longtest.Slow(t)
	playFaults(t, 6)
}

func playFaults(t *testing.T, rounds int) {
	random, ctx := rand.New(rand.NewPCG(longtest.Seed(t), uint64(rounds))), harness.Limited(t)
	s := newStage(t, understudy.Config{Brokers: 3, Properties: map[string]string{"log.cleaner.backoff.ms": "20"}})
	// A start has to read the topic within delete.retention.ms, like every consumer of a compacted topic.
	s.createTopic(1, map[string]string{
		"cleanup.policy": "compact", "segment.bytes": "4000", "delete.retention.ms": "3000", "min.cleanable.dirty.ratio": "0", "min.insync.replicas": "2",
	})
	l := &ledger{t: t, schemas: map[int]string{}, versions: map[string]answer{}, progress: make(chan struct{})}
	var instances [2]atomic.Pointer[instance]
	var networks [2]network
	for n := range instances {
		instances[n].Store(s.start(networks[n].option()))
	}
	writing, stop := context.WithCancel(ctx)
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for writer := range 4 {
		writers.Go(func() { l.write(writing, writer, &instances[writer%2]) })
	}

	provoke := func(fault understudy.Fault) {
		fault.Topic = "_schemas"
		_, err := s.Provoke(ctx, fault)
		must.NoError(t, err)
	}
	freeze := func(n int, meanwhile func()) {
		send := <-networks[n].holdNext()
		meanwhile()
		l.awaitProgress()
		send()
	}
	replace := func(n int) {
		must.NoError(t, instances[n].Swap(s.start(networks[n].option())).Close())
		must.NoError(t, instances[n].Load().Ready(ctx))
	}
	faults := []func(instance int){
		func(n int) { freeze(n, func() {}) },
		func(n int) { freeze(n, func() { replace(n) }) },
		func(n int) { freeze(n, func() { provoke(understudy.Fault{Kind: understudy.MoveLeader}) }) },
		func(int) { provoke(understudy.Fault{Kind: understudy.Kill}) },
		func(int) {
			provoke(understudy.Fault{Kind: understudy.DropResponse, Request: "Produce", Topic: service.DefaultTopic, Count: 3})
		},
		replace,
	}
	if rounds > 1 {
		faults = append(faults, func(int) { provoke(understudy.Fault{Kind: understudy.Pause}) })
	}
	for range rounds {
		for _, fault := range random.Perm(len(faults)) {
			faults[fault](random.IntN(2))
			l.awaitProgress()
			must.NoError(t, s.Heal(ctx))
		}
	}
	stop()
	writers.Wait()

	fresh := s.start()
	l.note("kept", "last", <-fresh.registerLater("kept", "last"))
	for _, i := range []*instance{instances[0].Load(), instances[1].Load(), fresh} {
		l.check(i)
	}
	// Another registry takes every record as it comes, so the topic itself must be free of contradictions.
	records := s.records()
	for _, r := range records {
		var stored answer
		if json.Unmarshal(r.Value, &stored.fields) == nil && stored.fields.Schema != "" {
			if known := l.schemas[stored.fields.ID]; known != "" && known != stored.fields.Schema {
				t.Errorf("offset %d gives the id of %s to %s", r.Offset, known, r.Value)
			}
			l.schemas[stored.fields.ID] = stored.fields.Schema
		}
	}
	t.Logf("%d ids, %d of them erased; compaction has left %d of %d records", len(l.schemas), len(l.erased), len(records), records[len(records)-1].Offset+1)
}

package remote

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

func TestAClientThatStopsReadingLosesItsMemory(t *testing.T) {
	f := newFixture(t, rand.New(rand.NewPCG(1, 0)), 20, false, nil)
	_, _, err := f.await(t.Context(), f.log, f.span(0))
	must.NoError(t, err)
	slice, err := f.Read(f.log, f.span(1), Limits{UpTo: 3, MaxBytes: testMemory})
	must.NoError(t, err)
	defer slice.Close()
	server, client := net.Pipe()
	ended := make(chan error)
	go func() {
		_, err := slice.SendTo(server)
		ended <- err
	}()
	got := make([]byte, len(f.batches[1]))
	if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, f.batches[1]) {
		t.Fatalf("the first batch is wrong: %v", err)
	}

	f.mu.Lock()
	p := f.needLocked(f.log, f.span(1))
	if f.victimLocked(true) == p {
		t.Error("a piece that is being sent has to go")
	}
	p.usedAt = time.Time{}
	f.releaseLocked(f.victimLocked(true))
	f.mu.Unlock()
	if <-ended == nil {
		t.Error("the response has succeeded without its memory")
	}
}

func TestSlowResponsesKeepNoReaderWaiting(t *testing.T) {
	f := newFixture(t, rand.New(rand.NewPCG(1, 0)), 120, false, nil) // more than the memory
	var unsent []*commitlog.Slice
	for i := range cluster.Offset(120) {
		for len(unsent) == int(i) {
			_, _, err := f.await(t.Context(), f.log, f.span(i))
			must.NoError(t, err)
			if slice, _ := f.Read(f.log, f.span(i), Limits{UpTo: i + 1, MinOne: true}); slice.Size() > 0 {
				unsent = append(unsent, slice)
			}
		}
	}
	for i, slice := range unsent {
		if data, err := slice.ReadAll(); err != nil || !bytes.Equal(data, f.batches[i]) {
			t.Fatalf("response %d is wrong: %v", i, err)
		}
		must.NoError(t, slice.Close())
	}
}

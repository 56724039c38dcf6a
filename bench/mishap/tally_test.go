package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"understudy/bench/rig"
)

// sentAt returns a load of two partitions with a round at each time. Each record is acknowledged 10 ms later.
func sentAt(seconds ...float64) *load {
	l := newLoad("topic", 2)
	for _, second := range seconds {
		l.producer.send = func(r record) { l.answeredAt(atSecond(second+0.01), r.value, true) }
		l.sendRound(atSecond(second))
	}
	l.close()
	return l
}

func (l *load) store(partition int, numbers ...int) {
	for offset, number := range numbers {
		l.read(partition, int64(offset), valueOf(partition, number))
	}
}

func TestTally(t *testing.T) {
	l := newLoad("topic", 2)
	for second := range 5 {
		l.producer.send = func(r record) {
			if r.value != valueOf(1, 4) {
				l.answeredAt(atSecond(float64(second)+0.5), r.value, r.value != valueOf(1, 3))
			}
		}
		l.sendRound(atSecond(float64(second)))
	}
	l.abandon()
	l.answered(valueOf(1, 4), false) // the producer that was replaced refuses nothing
	l.store(0, 0, 2, 1, 2, 2, 3, 4, 4)
	l.store(1, 0, 9)
	c := circumstances{isolated: []span{{atSecond(1.2), atSecond(9)}}, unsteady: []span{{atSecond(2.2), atSecond(3)}}}
	for partition, want := range []tally{
		{Acknowledged: 5, Doubled: 3, InFlight: 1, Reordered: 1},
		{Acknowledged: 3, Refused: 1, Lost: 2, Corrupted: 1, Isolated: 1, Age: never},
	} {
		if got := l.tally(partition, c); got != want {
			t.Errorf("partition %d: got %+v, want %+v", partition, got, want)
		}
	}
}

func TestCompactionRemovesOnlyOverwrittenRecords(t *testing.T) {
	l := sentAt(0, 1, 2, 3, 4)
	l.compacted = true
	l.store(0, 0, 1, 4)
	if got := l.tally(0, circumstances{}); got.Lost != 1 || got.Compacted != 1 {
		t.Errorf("got %+v, want 1 lost and 1 compacted", got)
	}
}

func TestLastMoments(t *testing.T) {
	all := valueOf(0, 0) + valueOf(0, 1) + valueOf(0, 2) + valueOf(0, 3)
	for _, c := range []struct {
		fault         rig.Step
		aside, lagged string
		want          int
	}{
		{do(rig.Freeze, 0, b1), all, "", 2},
		{do(rig.Freeze, 0, b1), valueOf(0, 3), "", 1},
		{do(rig.Freeze, 0, b1), all, valueOf(0, 0), 3},
		{do(rig.Freeze, 0, b1), "", all, 0},
		{do(rig.Separate, 0, b1, b2), all, "", 3},
		{do(rig.Separate, 0, b1, z1), all, "", 2},
		{do(rig.Kill, 0, b1), all, "", 0},
	} {
		got := sentAt(7, 9.5, 9.95, 9.99).tally(0, circumstances{
			history: lasting(c.fault), aside: []byte(c.aside), lagged: func(value string) bool { return strings.Contains(c.lagged, value) },
		})
		if got.Lost != 4 || got.LastMoments != c.want {
			t.Errorf("%v, aside %q, lagged %q: got %+v, want %d of 4", c.fault, c.aside, c.lagged, got, c.want)
		}
	}
}

func TestAgeOfLostRecords(t *testing.T) {
	for sent, want := range map[float64]time.Duration{7.99: 2 * time.Second, 10.05: 0, 10.5: never} {
		if got := sentAt(sent).tally(0, circumstances{history: lasting(do(rig.PowerOff, 0, b1))}); got.Age.Round(10*time.Millisecond) != want {
			t.Errorf("sent at %v s: got %v, want %v", sent, got.Age, want)
		}
	}
}

func TestTornTransactions(t *testing.T) {
	l := sentAt(0, 1, 2, 3)
	l.store(0, 0, 1, 3)
	l.store(1, 0, 3)
	l.read(1, 2, abortedPrefix+valueOf(1, 3))
	for partition, want := range []int{0, 2} {
		var got tally
		if l.tallyTransactions(partition, circumstances{}, &got); got.Torn != want {
			t.Errorf("partition %d: %d torn, want %d", partition, got.Torn, want)
		}
	}
}

func TestWhatAGroupHasRead(t *testing.T) {
	l := sentAt(0, 1, 2, 3)
	l.readings = newReadings(l)
	l.store(0, 0, 1, 3)
	for _, d := range []delivery{
		{value: valueOf(0, 0)}, {value: valueOf(0, 0)}, {offset: 2, value: valueOf(0, 2)},
		{offset: 3, value: abortedPrefix + valueOf(0, 3)}, {offset: 4, value: valueOf(0, 3)},
	} {
		l.readings.note(d)
	}
	if got := l.tally(0, circumstances{}); got.Skipped != 1 || got.Withdrawn != 2 || got.Repeated != 1 {
		t.Errorf("got %+v, want 1 skipped, 2 withdrawn, 1 repeated", got)
	}
	if err := l.readings.Behind(atSecond(2.5)); err == nil || !strings.Contains(err.Error(), "topic-1") {
		t.Errorf("got %v, but nothing was read from partition 1", err)
	}
}

func TestCopiesOutliveATruncation(t *testing.T) {
	dir := t.TempDir()
	c := &copies{holders: map[string]map[int]bool{}, read: map[string]int64{}}
	for _, state := range []struct {
		broker  int
		content string
	}{{1, "<0:0><0:1><0:2>"}, {2, "<0:0><0:"}, {2, "<0:0><0:1>"}, {3, "<0:0>"}, {2, "<0:0>"}} {
		segment := filepath.Join(dir, rig.Broker(state.broker).String())
		if err := os.WriteFile(segment, []byte(state.content), 0o644); err != nil {
			t.Fatal(err)
		}
		c.follow(state.broker, segment)
	}
	for number, want := range []bool{false, true, false} {
		if got := c.lagged(valueOf(0, number), 3); got != want {
			t.Errorf("record %d: lagged is %t, want %t", number, got, want)
		}
	}
}

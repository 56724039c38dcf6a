package console

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowReadingKeepsOnlyTheFirstReaderWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 3 * time.Second
		s := cache[int]{ttl: fixedTTL[int](time.Second), maxWait: readBound, read: func(_ context.Context, last int) (int, error) {
			time.Sleep(slow)
			return last + 1, nil
		}}
		expect := func(want int, wait time.Duration) {
			t.Helper()
			began := time.Now()
			if got, err := s.get(t.Context()); got != want || err != nil || time.Since(began) != wait {
				t.Errorf("%d, %v after %v; want %d after %v", got, err, time.Since(began), want, wait)
			}
		}
		expect(1, slow)
		expect(1, 0)
		time.Sleep(time.Second)
		expect(1, staleWait)
		time.Sleep(slow)
		expect(2, 0)
		s.expire()
		expect(3, slow)
		time.Sleep(staleAfter)
		expect(4, slow)
	})
}

func TestTTLsAreShortAfterABrokerHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace
		expect := func(want time.Duration) {
			t.Helper()
			if got := p.ttl(20_000, snapshotTTL); got != want {
				t.Errorf("the ttl is %v, want %v", got, want)
			}
		}
		p.note([]int32{1, 2})
		expect(time.Minute)
		p.note([]int32{1})
		expect(time.Minute / speedup)
		time.Sleep(2 * time.Minute)
		expect(time.Minute)
	})
}

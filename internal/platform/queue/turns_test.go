package queue

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBegunWorkGoesFirstAndTheRestInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := Turns{Limit: 1}
		turns.Try()
		var order []int
		for i := range 4 {
			go func() {
				turns.Wait(nil, i == 2)
				order = append(order, i)
				turns.Done()
			}()
			synctest.Wait()
		}
		turns.Done()
		synctest.Wait()
		if !slices.Equal(order, []int{2, 0, 1, 3}) {
			t.Errorf("the order is %v", order)
		}
	})
}

// Each client needs two turns with a round trip between them, and gives up after a second. A server may learn
// that only in the client's turn, and have a later limit of its own.
func TestThreeTimesTheCapacity(t *testing.T) {
	for _, limit := range []time.Duration{time.Second, 1300 * time.Millisecond, 10 * time.Second} {
		overload(t, limit)
	}
}

func overload(t *testing.T, limit time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		const step, capacity = 15 * time.Millisecond, 500
		turns := Turns{Limit: 1}
		var served atomic.Int32
		var clients sync.WaitGroup
		for range 3 * capacity {
			clients.Go(func() {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				for _, begun := range []bool{false, true} {
					if !turns.Wait(ctx.Done(), begun) {
						return
					}
					if !begun && time.Since(began) >= time.Second {
						turns.TooLate(began)
						turns.Done()
						return
					}
					time.Sleep(step)
					turns.Done()
					time.Sleep(3 * step)
				}
				if time.Since(began) < time.Second {
					served.Add(1)
				}
			})
			time.Sleep(2 * step / 3)
		}
		clients.Wait()
		if served.Load() < capacity*95/100 {
			t.Errorf("limit %v: %d clients were served in the time for %d", limit, served.Load(), capacity)
		}
		if !turns.Try() || turns.Try() {
			t.Error("there is not exactly one turn after the load")
		}
	})
}

package queue

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestFIFOIsAQueue(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var q FIFO[int]
	var twin []int
	for i := range 200_000 {
		if grows := i < 100_000; random.IntN(5) < 3 == grows || len(twin) == 0 {
			q.Push(i)
			twin = append(twin, i)
		} else {
			if got := q.Pop(); got != twin[0] {
				t.Fatalf("%d came out, not %d", got, twin[0])
			}
			twin = twin[1:]
		}
		if q.Len() != len(twin) {
			t.Fatalf("%d items, not %d", q.Len(), len(twin))
		}
		if len(twin) > 0 {
			if at := random.IntN(len(twin)); *q.At(at) != twin[at] {
				t.Fatalf("item %d is %d, not %d", at, *q.At(at), twin[at])
			}
		}
	}
	for q.Len() > 0 {
		q.Pop()
	}
	if cap(q.items) > itemsKept {
		t.Errorf("an empty queue keeps room for %d items", cap(q.items))
	}
}

func TestMailboxDeliversWhatCameBeforeItWasClosed(t *testing.T) {
	b := NewMailbox[int]()
	go func() {
		for i := range 1000 {
			b.Put(i)
		}
		b.Close()
	}()
	var all, items []int
	for {
		var ok bool
		if items, ok = b.Wait(items); !ok {
			break
		}
		all = append(all, items...)
	}
	if len(all) != 1000 || !slices.IsSorted(all) {
		t.Errorf("%d items came", len(all))
	}
	if b.Put(1) || len(b.Take()) > 0 {
		t.Error("a closed mailbox takes another item")
	}
}

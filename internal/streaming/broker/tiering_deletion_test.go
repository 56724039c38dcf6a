package broker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore/storetest"
)

func TestADeletionThatOvertakesCopiesLeavesNoObjects(t *testing.T) {
	const partitions = 8 // their copies occupy all workers
	c := newTieredCluster(t, 1, partitions, nil)
	var begun, ended, deleted atomic.Int32
	repaired := make(chan struct{})
	c.store.SetHook(func(ctx context.Context, op storetest.Op, key string) storetest.Fault {
		switch log := strings.HasSuffix(key, ".log"); {
		case log && op == storetest.Put:
			begun.Add(1)
			select {
			case <-ctx.Done():
			case <-repaired:
			}
		case log && op == storetest.Delete:
			deleted.Add(1)
		case op == storetest.Put && strings.HasSuffix(key, "manifest"):
			ended.Add(1)
		}
		return storetest.Fault{Err: ctx.Err()}
	})
	var ends kadm.Offsets
	for p := range int32(partitions) {
		c.produce(p, 0, 1)
		ends.AddOffset("t", p, 1, -1)
	}
	c.until("all copies to begin", func() bool { return begun.Load() == partitions })
	_, err := c.admin.DeleteRecords(t.Context(), ends)
	must.NoError(t, err)
	c.until("their deletion", func() bool { return deleted.Load() >= partitions })
	close(repaired)
	c.until("an empty store", func() bool { return ended.Load() >= partitions && len(c.segmentObjects()) == 0 })
}

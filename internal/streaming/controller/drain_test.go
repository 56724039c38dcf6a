package controller

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

// leasedLeader is the connection to a leader whose followers have all records.
type leasedLeader struct {
	peers.Connection
	askedAt atomic.Int64
}

func (l *leasedLeader) Do(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	l.askedAt.Store(time.Now().UnixNano())
	return request.ResponseKind(), nil
}

func (*leasedLeader) Close() {}

func (l *leasedLeader) drains() bool {
	return time.Since(time.Unix(0, l.askedAt.Load())) < cluster.DrainLease
}

// pausedEnsemble answers once for each value in back, and always when it is closed.
type pausedEnsemble struct {
	registry.Store
	back chan struct{}
}

func (e pausedEnsemble) Do(context.Context, zkclient.Op) zkclient.Result {
	<-e.back
	return zkclient.Result{}
}

func TestALeaderDrainsExactlyWhileItsElectionCanTakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, ensemble := &leasedLeader{}, pausedEnsemble{back: make(chan struct{})}
		c := newController(Config{Registry: registry.New(ensemble, nil)})
		c.active.Store(true)
		c.startDrain(&Drain{limit: drainMax, leased: true, leaders: []*drainedLeader{{client: leader, all: []*partition{{}}}}}, &item{})
		if synctest.Wait(); leader.drains() {
			t.Error("a drain has begun without the ensemble")
		}
		ensemble.back <- struct{}{}
		time.Sleep(2 * drainMax)
		if _, elects := c.inbox.pop(c.postpones); elects || leader.drains() {
			t.Errorf("without the ensemble: it elects: %v; the leader drains: %v", elects, leader.drains())
		}
		close(ensemble.back)
		synctest.Wait()
		election, elects := c.inbox.pop(c.postpones)
		for second := range 100 {
			if !elects || !leader.drains() {
				t.Fatalf("%d s after the ensemble's return: it elects: %v; the leader drains: %v", second, elects, leader.drains())
			}
			time.Sleep(time.Second)
		}
		c.process(election)
		if time.Sleep(cluster.DrainLease); leader.drains() {
			t.Error("the leader drains after the election")
		}
	})
}

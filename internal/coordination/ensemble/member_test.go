package ensemble

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

const longTimeout = time.Minute

func TestStandaloneKeepsWhatItAcknowledged(t *testing.T) {
	c := newCluster(t, 1)
	m := c.leader()
	generation := m.session(t, 1, longTimeout, 0)
	var last outcome
	for i := range 100 {
		last = await(t, m.submit(create(1, generation, fmt.Sprintf("/n%d", i), "x", 0)))
		if last.Code != jute.OK {
			t.Fatalf("create %d: %v", i, last.Code)
		}
	}
	_, sum := m.checksum()
	c.kill(1)
	m = c.start(1)
	c.leader()
	if _, again := m.checksum(); again != sum {
		t.Error("the state after kill and restart differs")
	}
	if zxid := m.Status().AppliedZxid; zxid != last.Zxid {
		t.Errorf("last zxid is %#x, acknowledged was %#x", zxid, last.Zxid)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	must.NoError(t, m.Stop(ctx))
	m = c.start(1)
	c.leader()
	if _, again := m.checksum(); again != sum {
		t.Error("the state after a clean stop differs")
	}
}

func TestWritesFromEveryMember(t *testing.T) {
	longtest.Slow(t)
	for _, size := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			c := newCluster(t, size)
			c.leader()
			for id, m := range c.members {
				generation := m.session(t, jute.SessionID(id), longTimeout, 0)
				var outcomes []chan outcome
				for i := range 200 {
					outcomes = append(outcomes, m.submit(create(jute.SessionID(id), generation, fmt.Sprintf("/m%d-%d", id, i), "x", 0)))
				}
				var before jute.Zxid
				for i, o := range outcomes {
					got := await(t, o)
					if got.Code != jute.OK || got.Zxid <= before {
						t.Fatalf("member %d write %d: %+v after zxid %#x", id, i, got, before)
					}
					before = got.Zxid
				}
			}
			c.agree()
			var nodes int
			c.leader().View(func(m *znode.Machine) { nodes = m.NodeCount() })
			if want := 5 + 200*size; nodes != want {
				t.Errorf("%d nodes, want %d", nodes, want)
			}
		})
	}
}

// TestOversizedRequestIsRefused: a request that no frame can hold must not hold up the next ones.
func TestOversizedRequestIsRefused(t *testing.T) {
	m := newCluster(t, 1).leader()
	request := create(1, m.session(t, 1, longTimeout, 0), "/a", "", 0)
	request.Auth = []jute.ID{{Scheme: znode.SchemeDigest, ID: strings.Repeat("a", transport.FrameBytesMax)}}
	if o := await(t, m.submit(request)); !o.dropped {
		t.Errorf("a request that no frame can hold: %+v", o)
	}
	request.Auth = nil
	if o := await(t, m.submit(request)); o.dropped || o.Code != jute.OK {
		t.Errorf("the next write: %+v", o)
	}
}

// TestBatchesCountIdentities: every byte of a request counts towards the size of an entry.
func TestBatchesCountIdentities(t *testing.T) {
	f := newForwarder(1, 1)
	for i := range 10 {
		auth := []jute.ID{{Scheme: znode.SchemeDigest, ID: strings.Repeat(string(rune('a'+i)), batchBytesMax/2)}}
		must.NoError(t, f.add(znode.Request{Kind: znode.KindOp, Auth: auth}, nil))
	}
	for next := uint64(1); next <= 10; {
		batch, _ := f.batch(next)
		if size := len(batch.Append(nil)); size > batchBytesMax {
			t.Errorf("an entry of %d bytes, the limit is %d", size, batchBytesMax)
		}
		next += uint64(len(batch.Requests))
	}
}

// TestSubmitWaitsForRoom while the writes in progress take as much memory as they may.
func TestSubmitWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newForwarder(1, 1)
		added := 0
		go func() {
			for range 3 * pendingBytesMax / requestBytesMax {
				if err := f.add(znode.Request{Body: make([]byte, requestBytesMax/2)}, nil); err != nil {
					t.Error(err)
				}
				added++
			}
		}()
		synctest.Wait()
		if f.mu.bytes > pendingBytesMax || f.mu.bytes < pendingBytesMax/2 {
			t.Errorf("%d bytes are in progress, the limit is %d", f.mu.bytes, pendingBytesMax)
		}
		for sequence := uint64(1); f.mu.queue.Len() > 0; sequence++ {
			f.done(sequence)
			synctest.Wait()
		}
		if added != 3*pendingBytesMax/requestBytesMax {
			t.Errorf("%d requests were added", added)
		}
	})
}

func TestListensOnAllInterfaces(t *testing.T) {
	elsewhere := map[znode.MemberID]string{1: "192.0.2.1:0", 2: "192.0.2.2:0"} // no address of this machine
	listener, err := newMember(Config{ID: 1, Peers: elsewhere, OnAllInterfaces: true}).listen()
	must.NoError(t, err)
	defer listener.Close()
	if ip := listener.Addr().(*net.TCPAddr).IP; !ip.IsUnspecified() {
		t.Errorf("listens on %v", ip)
	}
}

package zkserver

import (
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/platform/metric"
)

// connStats are a connection's counters, guarded by conn.mu.
type connStats struct {
	received, sent uint64
	lastOp         string
	lastCxid       int64 // -1: none
	lastZxid       jute.Zxid
	lastResponse   time.Time
	latency        latencies
	lastLatency    int64
	unflushed      unflushed
}

// unflushed is what happened since the last write to the client, and is not in the server's
// counters yet.
type unflushed struct {
	received, receivedBytes uint64
	replies                 uint64
	reads, updates          int64     // of the replies
	oldest                  time.Time // when the oldest request of the replies arrived
	responses               metric.Sizes
}

func (s *connStats) reset() { *s = connStats{lastOp: "NA", lastCxid: -1, lastZxid: -1} }

// requested counts a request, or a handshake.
func (s *connStats) requested(bytes int) {
	s.received++
	s.unflushed.received++
	s.unflushed.receivedBytes += uint64(bytes)
}

// replied counts a reply of so many bytes, without those of the frame's length.
func (s *connStats) replied(r *request, zxid jute.Zxid, bytes int) {
	u := &s.unflushed
	if u.replies == 0 {
		u.oldest = r.received
	}
	u.replies++
	if r.waits {
		u.updates++
	} else {
		u.reads++
	}
	u.responses.Add(bytes)
	s.lastOp, s.lastZxid = shortName(r.op), zxid
	s.lastXid(r.xid)
}

// lastXid records the xid of a request, unless it is a special one.
func (s *connStats) lastXid(xid int32) {
	if xid >= 0 {
		s.lastCxid = int64(xid)
	}
}

// greeted counts the handshake's reply. The last xid of a connection without requests is 0 in
// ZooKeeper, until somebody resets the counters.
func (s *connStats) greeted(zxid jute.Zxid) {
	s.lastCxid = 0
	s.unflushed.replies++
	s.unflushed.oldest = time.Now()
	s.lastZxid = zxid
}

// latencies are in milliseconds, as in ZooKeeper.
type latencies struct{ count, total, min, max int64 }

func (l *latencies) add(n, ms int64) {
	if l.count == 0 || ms < l.min {
		l.min = ms
	}
	l.max = max(l.max, ms)
	l.count += n
	l.total += n * ms
}

func (l *latencies) average() float64 {
	if l.count == 0 {
		return 0
	}
	return float64(l.total) / float64(l.count)
}

// serverStats are the server's counters.
type serverStats struct {
	rejected, authFailed, handshakes atomic.Int64

	mu      sync.Mutex
	traffic traffic
}

// traffic is what a server and its clients have sent each other. The first three start again with
// srst.
type traffic struct {
	received, sent uint64
	latency        latencies

	receivedBytes, sentBytes uint64
	reads, updates           metric.Distribution // times from a request to its reply
	responses                metric.Sizes
}

// flushed counts a write of so many bytes to a client; conn.mu is held.
func (s *serverStats) flushed(c *connStats, bytes int, now time.Time) {
	u := c.unflushed
	c.unflushed = unflushed{}
	took := max(now.Sub(u.oldest), 0)
	if u.replies > 0 {
		c.sent += u.replies
		c.lastResponse, c.lastLatency = now, took.Milliseconds()
		c.latency.add(int64(u.replies), c.lastLatency)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &s.traffic
	t.received += u.received
	t.receivedBytes += u.receivedBytes
	t.sentBytes += uint64(bytes)
	if u.replies > 0 {
		t.sent += u.replies
		t.latency.add(int64(u.replies), c.lastLatency)
		t.reads.Add(u.reads, took)
		t.updates.Add(u.updates, took)
		t.responses.Merge(u.responses)
	}
}

func (s *serverStats) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.traffic.received, s.traffic.sent, s.traffic.latency = 0, 0, latencies{}
}

func (s *serverStats) snapshot() traffic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.traffic
}

// shortName is the name of an operation in cons (Request.op2String).
func shortName(op jute.OpCode) string {
	switch op {
	case jute.OpPing:
		return "PING"
	case jute.OpCreate, jute.OpCreate2, jute.OpCreateTTL, jute.OpCreateContainer:
		return "CREA"
	case jute.OpDelete, jute.OpDeleteContainer:
		return "DELE"
	case jute.OpSetData:
		return "SETD"
	case jute.OpSetACL:
		return "SETA"
	case jute.OpReconfig:
		return "RECO"
	case jute.OpCheck:
		return "CHEC"
	case jute.OpSync:
		return "SYNC"
	case jute.OpExists:
		return "EXIS"
	case jute.OpGetData:
		return "GETD"
	case jute.OpGetACL:
		return "GETA"
	case jute.OpGetChildren, jute.OpGetChildren2:
		return "GETC"
	case jute.OpGetAllChildrenNum:
		return "GETACN"
	case jute.OpGetEphemerals:
		return "GETE"
	case jute.OpMulti:
		return "MULT"
	case jute.OpMultiRead:
		return "MLTR"
	case jute.OpSetWatches:
		return "SETW"
	case jute.OpSetWatches2:
		return "STW2"
	case jute.OpAddWatch:
		return "ADDW"
	case jute.OpRemoveWatches:
		return "REMW"
	case jute.OpCheckWatches:
		return "CHKW"
	case jute.OpWhoAmI:
		return "HOMI"
	case jute.OpCloseSession:
		return "CLOS"
	}
	return "UNKN"
}

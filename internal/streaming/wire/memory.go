package wire

import (
	"errors"
	"math/bits"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
)

// A server counts the memory that it holds for its clients: request frames until their handler
// has used them, and answers until they are written.
//
//   - A connection is not read further while it holds MaxInFlightBytes.
//   - While all connections together hold MaxMemoryBytes, memory is short. Connections are then
//     read one request at a time, and large frames wait in line for their whole buffers.
//
// A frame that waits has only its first bytes (firstAllocation), and one that has its memory can always end. So
// the line moves, and the server gives no request up: only its client knows how long it may take.
//
// A client that stops in the middle of a frame or does not read its answers could keep memory
// short for all others. So while memory is short, connections that are slow are closed.
const (
	defaultMemoryBytes = 1 << 30
	shortagePause      = 10 * time.Millisecond // between two checks of the memory

	// A transfer is slow if a part takes longer than partTime.
	partBytes = 1 << 20
	partTime  = 5 * time.Second
	// incomingPartBytes is smaller, because a producer on a narrow link would only send the same request again.
	incomingPartBytes = 64 << 10
)

var errSlow = errors.New("slow while memory is short")

// memory counts the bytes that a server holds.
type memory struct {
	limit    int64
	held     atomic.Int64
	line     queue.Turns  // of large requests; the one that has the turn watches held
	searched atomic.Int64 // when closeSlow last ran, in units of shortagePause
}

func (m *memory) short() bool { return m.held.Load() >= m.limit }

// awaitMemory raises the memory that counts for a request. While memory is short, a large request waits. Its
// bytes do not count then: requests that have a part each would keep memory short, and wait for each other.
func (c *conn) awaitMemory(request *Request, bytes int) error {
	if bytes <= request.held {
		return nil
	}
	if bytes > partBytes && !c.essential {
		memory := &c.server.memory
		if free := memory.line.Try(); !free || memory.short() {
			if !c.waitInLine(request, free) {
				return net.ErrClosed
			}
		}
		defer memory.line.Done()
	}
	c.count(request, bytes)
	return nil
}

// waitInLine returns true with the turn, when memory is not short. It returns false if the connection ends first.
func (c *conn) waitInLine(request *Request, hasTurn bool) bool {
	memory, begun := &c.server.memory, request.held > partBytes
	c.count(request, 0)
	since, reads := time.Now(), c.incoming.until.Swap(0) != 0 // the client is neither slow nor idle while the server waits
	if !hasTurn && !memory.line.Wait(c.reading.Done(), begun) {
		return false
	}
	for memory.short() && c.reading.Err() == nil {
		c.server.closeSlowAndWait()
	}
	if reads {
		c.incoming.expect(0, time.Now())
	}
	_ = c.socket.SetReadDeadline(time.Now().Add(c.server.options.MaxIdle))
	if c.reading.Err() != nil { // last, because drain sets a deadline, too
		memory.line.Done()
		return false
	}
	if time.Since(since) > partTime {
		request.inLineSince = since
	}
	return true
}

// count sets the memory that a request holds.
func (c *conn) count(request *Request, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holdLocked(bytes - request.held)
	request.held = bytes
}

// transfer is the deadline for the next bytes of a frame that is being read, or of answers that are
// being written, in Unix nanoseconds. 0 means that there is none.
type transfer struct{ until atomic.Int64 }

func (t *transfer) expect(bytes int, now time.Time) {
	parts := 1 + bytes/partBytes
	t.until.Store(now.Add(time.Duration(parts) * partTime).UnixNano())
}

func (t *transfer) end() { t.until.Store(0) }

func (t *transfer) slow(now time.Time) bool {
	until := t.until.Load()
	return until != 0 && now.UnixNano() > until
}

// incoming reads a socket. While a large frame arrives, each part that is complete renews the
// deadline.
type incoming struct {
	net.Conn
	transfer
	part int // bytes of the current part
}

func (i *incoming) Read(p []byte) (int, error) {
	n, err := i.Conn.Read(p)
	if i.part += n; i.part >= incomingPartBytes {
		i.part = 0
		if i.until.Load() != 0 {
			i.expect(0, time.Now())
		}
	}
	return n, err
}

// closeSlowAndWait closes slow connections, and then sleeps for a moment. Callers use it when memory is
// short.
func (s *Server) closeSlowAndWait() {
	now := time.Now()
	moment := now.UnixNano() / int64(shortagePause)
	if s.memory.searched.Swap(moment) != moment { // thousands may wait
		s.closeSlow(now)
	}
	time.Sleep(shortagePause)
}

func (s *Server) closeSlow(now time.Time) {
	var slow []*conn
	s.mu.Lock()
	for c := range s.mu.conns {
		if c.incoming.slow(now) || c.outgoing.slow(now) {
			slow = append(slow, c)
		}
	}
	s.mu.Unlock()
	for _, c := range slow {
		s.peers.warn(c.ip, "connection closed: memory is short and the client is slow",
			"peer", c.socket.RemoteAddr().String(), "limit", "queued.max.request.bytes")
		c.close(errSlow)
	}
}

// frameBuffers keeps the buffers of frames for reuse, in one pool for each power of two of
// their capacity. The garbage collector frees unused buffers.
var frameBuffers [frameClasses]sync.Pool

const (
	smallestClass = 9  // 512 B
	frameClasses  = 19 // up to 128 MiB
)

func frameClass(capacity int) int { return max(bits.Len(uint(capacity-1))-smallestClass, 0) }

func getFrame(capacity int) *[]byte {
	class := frameClass(capacity)
	if class < frameClasses {
		if buffer, ok := frameBuffers[class].Get().(*[]byte); ok {
			return buffer
		}
		capacity = 1 << (class + smallestClass)
	}
	buffer := make([]byte, 0, capacity)
	return &buffer
}

func putFrame(buffer *[]byte) {
	if buffer == nil {
		return
	}
	if class := frameClass(cap(*buffer)); class < frameClasses {
		*buffer = (*buffer)[:0]
		frameBuffers[class].Put(buffer)
	}
}

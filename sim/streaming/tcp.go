package streaming

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/record"
)

// This file is TCP on the link of a sick machine. A connection sends its messages in order, a few packets at a time.
// Those queue with the packets of other connections, and are sent again if they are lost.

const (
	packetBytes = 1400
	// windowBytes is what TCP sends before it waits. It repairs a loss in the middle of that without a timeout.
	windowBytes = 10 * packetBytes
	// firstTimeout is Linux's shortest wait before it sends a packet again. It doubles.
	firstTimeout = 200 * time.Millisecond
	// smallBytes is the size of a message that the simulator does not encode.
	smallBytes = 200
	// batchBytes is what a smaller batch of records counts as on a link.
	batchBytes = 2000
)

// impairment is what is wrong with one direction of a machine's link.
type impairment struct {
	loss       float64 // the share of the packets
	rate       int     // bytes in a second; 0: no limit
	dropsLarge bool    // every full packet, as with a wrong MTU
}

type bottleneck struct {
	impairment
	freeAt time.Duration // when it has sent all that is queued
}

// bottlenecks returns those on the way between two nodes.
func (n *network) bottlenecks(from, to node) (all []*bottleneck) {
	sender, receiver := n.machineOf(from), n.machineOf(to)
	if sender == receiver {
		return nil
	}
	if sender != nil {
		for _, i := range sender.illnesses {
			if i.peer == nil || i.peer == receiver {
				all = append(all, &i.outbound)
			}
		}
	}
	if receiver != nil {
		for _, i := range receiver.illnesses {
			if i.peer == nil || i.peer == sender {
				all = append(all, &i.inbound)
			}
		}
	}
	return slices.DeleteFunc(all, func(b *bottleneck) bool { return b.impairment == impairment{} })
}

// machineOf returns the broker on a node's machine, or nil.
func (n *network) machineOf(who node) *broker {
	if who == ensembleNode {
		return n.ensembleHost
	}
	return n.w.processOf(who)
}

// loses draws whether a packet is lost.
func (n *network) loses(from, to node, bytes int) bool {
	return slices.ContainsFunc(n.bottlenecks(from, to), func(b *bottleneck) bool {
		return (b.dropsLarge && bytes >= packetBytes) || (b.loss > 0 && n.w.Rand.Float64() < b.loss)
	})
}

// stream is one direction of a connection.
type stream struct {
	*conn
	from, to node
	unsent   []message
	passed   int64 // bytes
}

type message struct {
	bytes int // that are left
	sent  func()
}

// transmit calls sent when a message has passed the bottlenecks on its way.
func (c *conn) transmit(from, to node, payload any, sent func()) {
	s := &c.up
	if from != c.client {
		s = &c.down
	}
	if len(s.unsent) == 0 && len(c.n.bottlenecks(from, to)) == 0 {
		sent()
		return
	}
	s.conn, s.from, s.to = c, from, to
	if s.unsent = append(s.unsent, message{sizeOf(payload), sent}); len(s.unsent) == 1 {
		s.send(firstTimeout)
	}
}

// send passes the next packets. timeout is the wait after their loss.
func (s *stream) send(timeout time.Duration) {
	n, w, first := s.n, s.n.w, &s.unsent[0]
	if s.broken || (s.abandoned && s.to == s.client) {
		s.unsent = nil
		return
	}
	path, bytes := n.bottlenecks(s.from, s.to), first.bytes
	for _, b := range path {
		if b.rate > 0 {
			bytes = min(bytes, max(packetBytes, b.rate/50))
		} else {
			bytes = min(bytes, windowBytes)
		}
	}
	if n.loses(s.from, s.to, bytes) {
		s.retry(timeout, 2*timeout)
		return
	}
	through := w.Now()
	for _, b := range path {
		if b.rate > 0 {
			b.freeAt = max(b.freeAt, w.Now()) + time.Duration(bytes)*time.Second/time.Duration(b.rate)
			through = max(through, b.freeAt)
		}
	}
	w.At(through, func() {
		first := &s.unsent[0]
		s.passed += int64(bytes)
		if first.bytes -= bytes; first.bytes == 0 {
			first.sent()
			s.unsent = s.unsent[1:]
		}
		if len(s.unsent) > 0 {
			s.send(firstTimeout)
		}
	})
}

// retry sends again after a wait, or soon after the link is repaired.
func (s *stream) retry(wait, next time.Duration) {
	s.n.w.After(firstTimeout, func() {
		if wait > firstTimeout && len(s.n.bottlenecks(s.from, s.to)) > 0 {
			s.retry(wait-firstTimeout, next)
		} else {
			s.send(next)
		}
	})
}

func sizeOf(payload any) (bytes int) {
	if answer, ok := payload.(served); ok {
		payload = answer.response
	}
	if fetched, ok := payload.(*kmsg.FetchResponse); ok {
		for _, t := range fetched.Topics {
			for i := range t.Partitions {
				for batch := range record.All(t.Partitions[i].RecordBatches) {
					bytes += max(batchBytes-len(batch), 0)
				}
			}
		}
	}
	if encoded, ok := payload.(interface{ AppendTo([]byte) []byte }); ok {
		return bytes + 1 + len(encoded.AppendTo(nil))
	}
	return smallBytes
}

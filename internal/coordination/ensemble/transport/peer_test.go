package transport

import (
	"bytes"
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/platform/queue"
)

// TestOversizedFrameIsQueued: a frame larger than the queue's bound must still be sent. Otherwise
// no later entry of raft's log could be.
func TestOversizedFrameIsQueued(t *testing.T) {
	p := &peer{t: &Transport{}, queue: queue.NewMailbox[Frame]()}
	p.mu.conn = new(net.TCPConn)
	if !p.send(Frame{bytes: peerQueueBytes + 1}) {
		t.Error("an empty queue refuses an oversized frame")
	}
	if p.send(Frame{bytes: 1}) {
		t.Error("a full queue takes another frame")
	}
}

func FuzzHello(f *testing.F) {
	f.Add(Hello{Version: 1, Purpose: PurposeStream, From: 1, To: 2, Members: 3, Incarnation: 4}.Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if h, err := ParseHello(data); err == nil && !bytes.Equal(h.Append(nil), data) {
			t.Errorf("%+v", h)
		}
	})
}

func TestLookupEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, err := dialWithin(t.Context(), time.Second, func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }); err == nil {
			t.Error("no error")
		}
	})
}

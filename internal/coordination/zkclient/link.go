package zkclient

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/jute"
)

// link is one connection with the session attached.
type link struct {
	conn net.Conn
	in   *jute.FrameReader
	// wake has room for one token, which means that there may be something to send.
	wake chan struct{}
	stop chan struct{} // closed when the reader has ended
	// history is the client's at the moment of the handshake.
	history history
	left    atomic.Bool // see leave
	silent  atomic.Bool // the client has left because the server answered no ping

	pending  calls       // sent, in order of their replies; guarded by Client.mu
	xid      int32       // of the last request; the writer's
	preface  []*call     // setWatches, to be sent before other requests; the writer's
	pingDue  atomic.Bool // keepalive asks the writer for a ping
	lastSend atomic.Int64
	lastRecv atomic.Int64
	stalled  atomic.Bool // the last answer to a ping said that other servers would serve better
}

// Clock readings are nanoseconds since start, on the monotonic clock.
var start = time.Now()

func monotonic() int64 { return int64(time.Since(start)) }

func (l *link) wakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// serve reads and writes until the connection fails.
func (c *Client) serve(l *link) error {
	release := context.AfterFunc(c.ctx, func() { l.conn.Close() })
	defer release()
	var writer sync.WaitGroup
	writer.Go(func() {
		if err := c.writeLoop(l); err != nil && !l.left.Load() {
			l.conn.Close() // ends the reader, too
		}
	})
	l.pingDue.Store(c.cfg.FastExpiry) // older servers report no loss of a connection without a request
	l.wakeWriter()
	err := c.readLoop(l)
	if !l.left.Load() {
		l.conn.Close()
	}
	close(l.stop)
	writer.Wait()
	return err
}

// lost returns the results of the lost calls; false when the client is finished.
func (c *Client) lost(l *link, cause error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.link = nil
	if c.mu.final != nil {
		c.failLocked(&l.pending, c.mu.final)
		return false
	}
	session := c.mu.session
	c.log.Info("zookeeper connection lost", "session", sessionText(session.ID), "server", c.mu.target.server, "err", cause)
	left := session.Timeout - time.Duration(monotonic()-l.lastRecv.Load()) // it counts from the last reply
	c.mu.doubt = time.AfterFunc(max(left, 0), c.doubt)
	c.setStateLocked(Disconnected)
	c.failLocked(&l.pending, ErrConnectionLoss)
	return true
}

// doubt is called when the client has been disconnected for as long as the session is guaranteed to
// live.
func (c *Client) doubt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.state == Disconnected {
		c.log.Warn("zookeeper session may have expired; reconnecting", "session", sessionText(c.mu.session.ID), "servers", c.cfg.Servers)
		c.setStateLocked(Doubtful)
	}
}

// writeLoop sends the queued requests, as many per write as the window allows.
func (c *Client) writeLoop(l *link) error {
	var buf []byte
	for {
		buf = c.gather(l, buf[:0])
		if len(buf) == 0 {
			select {
			case <-l.wake:
				continue
			case <-l.stop:
				return nil
			}
		}
		l.lastSend.Store(monotonic())
		if _, err := l.conn.Write(buf); err != nil {
			return err
		}
		if cap(buf) > 4*writeBytesMax {
			buf = nil
		}
	}
}

// gather encodes the next requests, and adds them to pending.
func (c *Client) gather(l *link, buf []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.link != l {
		return buf
	}
	for _, call := range l.preface {
		l.pending.Push(call)
		buf = appendSetWatches(buf, call.watches)
	}
	l.preface = nil
	for c.mu.queue.Len() > 0 && c.mu.inFlight < c.cfg.MaxInFlight && len(buf) < writeBytesMax {
		call := c.mu.queue.Pop()
		if call.abandoned {
			continue
		}
		call.sent = true
		c.mu.inFlight++
		if l.xid++; l.xid <= 0 {
			l.xid = 1
		}
		call.xid = l.xid
		l.pending.Push(call)
		buf = appendRequest(buf, call.xid, &call.op, c.chroot, c.cfg.ACL)
	}
	if l.pingDue.Swap(false) && (len(buf) == 0 || l.stalled.Load()) {
		buf = appendPing(buf)
	}
	return buf
}

// readLoop decodes replies and events. It gives the event goroutine all of one read from the socket
// at the same time.
func (c *Client) readLoop(l *link) error {
	var batch []item
	for {
		frame, err := l.in.Next(nil)
		if err == nil {
			batch, err = c.receive(l, bytes.Clone(frame), batch) // results keep it
		}
		if err != nil || !l.in.Buffered() || len(batch) >= 256 {
			if err == nil {
				l.lastRecv.Store(monotonic())
			}
			c.mail.Put(batch...)
			clear(batch)
			batch = batch[:0]
		}
		if err != nil {
			return err
		}
	}
}

// receive handles one frame. It appends the resulting items to batch.
func (c *Client) receive(l *link, body []byte, batch []item) ([]item, error) {
	d := jute.NewDecoder(body)
	var header jute.ReplyHeader
	header.Decode(&d)
	if err := d.Err(); err != nil {
		return batch, err
	}
	switch header.Xid {
	case jute.XidNotification:
		event, err := decodeEvent(&d, header.Zxid)
		if err != nil {
			return batch, err
		}
		c.watches.fired(event.Type, event.Path)
		if event.Path == jute.ConfigPath && !strings.HasPrefix(event.Path+"/", c.chroot+"/") { // see GetConfig
			return append(batch, item{event: &event}), nil
		}
		if event.Path, err = stripChroot(c.chroot, event.Path); err != nil {
			return batch, err
		}
		return append(batch, item{event: &event}), nil
	case jute.XidPing:
		l.stalled.Store(header.Err != jute.OK)
		return batch, nil
	}
	call, err := c.answered(l, header)
	if err != nil {
		return batch, err
	}
	if call.watches != nil { // setWatches
		if header.Err != jute.OK {
			return batch, fmt.Errorf("setWatches: %w", header.Err)
		}
		return batch, nil
	}
	call.result.Zxid = header.Zxid
	if err := decodeResult(&d, header.Err, &call.op, c.chroot, &call.result); err != nil {
		// The reply cannot be decoded, so the connection ends. The call gets the same result as
		// those after it.
		c.mu.Lock()
		defer c.mu.Unlock()
		rest := l.pending
		l.pending = calls{}
		l.pending.Push(call)
		for rest.Len() > 0 {
			l.pending.Push(rest.Pop())
		}
		return batch, fmt.Errorf("reply to op %d: %w", call.op.Code, err)
	}
	c.watches.answered(&call.op, c.chroot, header.Err)
	return append(batch, item{call: call}), nil
}

// answered returns the call that a reply belongs to. A reply in the wrong order ends the
// connection.
func (c *Client) answered(l *link, header jute.ReplyHeader) (*call, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.pending.Len() == 0 {
		return nil, fmt.Errorf("reply with unexpected xid %d", header.Xid)
	}
	if want := (*l.pending.At(0)).xid; want != header.Xid {
		return nil, fmt.Errorf("reply with xid %d out of order, expected %d", header.Xid, want)
	}
	c.mu.lastZxid = max(c.mu.lastZxid, header.Zxid)
	return l.pending.Pop(), nil
}

func sessionText(id jute.SessionID) string { return fmt.Sprintf("0x%x", uint64(id)) }

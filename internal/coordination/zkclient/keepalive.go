package zkclient

import (
	"time"

	"understudy/internal/platform/processor"
)

const (
	// pingsPerSilence is how many pings go unanswered before the client leaves a server.
	pingsPerSilence = 3
	pingsPerStall   = 2 // the same for answers which say that the server is stalled
)

// silenceWatch finds a server that has stopped answering, or only answers that it is stalled. It counts its own
// ticks and not the time, so that a pause of this process does not look like the server's.
type silenceWatch struct {
	link     *link
	lastRecv int64 // of link, at the previous tick
	missed   int   // ticks at which nothing had arrived

	tryTLS func() *tlsTrial
	trial  *tlsTrial
}

// tick reports whether the client must leave the server.
func (w *silenceWatch) tick(l *link) bool {
	if lastRecv := l.lastRecv.Load(); l != w.link || lastRecv != w.lastRecv && !l.stalled.Load() {
		w.link, w.lastRecv, w.missed = l, lastRecv, 0
		return false
	}
	stalled, leaveAt := l.stalled.Load(), pingsPerSilence
	if stalled {
		leaveAt = pingsPerStall
	}
	if w.missed++; w.missed%leaveAt == leaveAt-1 { // see shutout.go
		shutOut := w.trial.shutsOut()
		if w.trial = w.tryTLS(); shutOut {
			w.trial.failed.Store(true) // until a handshake works
		}
	}
	if w.missed < leaveAt || w.trial.shutsOut() {
		return false
	}
	l.silent.Store(!stalled) // a server that says that it is stalled is not merely slow
	w.missed = 0
	return true
}

// keepalive requests pings on an idle connection, and ends a silent one. The writer cannot do that,
// because it may hang in a write, nor can the reader.
func (c *Client) keepalive() {
	watch := silenceWatch{tryTLS: c.tryTLS}
	timer := time.NewTimer(time.Second)
	defer timer.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.timeoutsChanged:
		case <-timer.C:
		}
		c.mu.Lock()
		l, session := c.mu.link, c.mu.session
		c.mu.Unlock()
		if l == nil {
			timer.Reset(time.Second)
			continue
		}
		limit := timeout(forPing, limits{silence: c.cfg.SilenceTimeout}, l.history, time.Now())
		interval := min(session.Timeout/12, time.Second)
		if limit > 0 {
			interval = limit / pingsPerSilence
		}
		timer.Reset(time.Until(processor.NextTick(time.Now(), max(interval, time.Millisecond))))
		now := monotonic()
		switch silent := time.Duration(now - l.lastRecv.Load()); {
		case limit > 0 && watch.tick(l):
			l.leave()
			c.log.Warn("zookeeper server does not answer; moving to another one", "server", c.ServerAddr(), "for", silent, "stalled", l.stalled.Load())
		case silent > session.Timeout*2/3 && !watch.trial.shutsOut(), silent > session.Timeout:
			l.leave()
			c.log.Warn("zookeeper server does not answer; reconnecting", "server", c.ServerAddr(), "for", silent)
		case c.cfg.SilenceTimeout > 0, // also with one server: the time since the last ping shortens the cut that a session outlasts
			time.Duration(now-l.lastSend.Load()) >= min(session.Timeout/4, 10*time.Second):
			l.pingDue.Store(true)
			l.wakeWriter()
		}
	}
}

// leave ends the use of a connection, which stays open until the session is attached elsewhere. If the
// server is only slow, a closed connection would tell other clients that this one may have died.
func (l *link) leave() {
	l.left.Store(true)
	if l.conn.SetDeadline(time.Unix(1, 0)) != nil {
		l.conn.Close()
	}
}

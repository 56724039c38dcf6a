package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"understudy/internal/coordination/znode"
)

// serveSnapshot receives one snapshot. The time limit is for each read, not for the whole.
func (t *Transport) serveSnapshot(conn net.Conn, from znode.MemberID) error {
	body := &progressReader{conn: conn, timeout: t.stallAfter}
	kind, payload, err := ReadFrame(body)
	if err != nil {
		return err
	}
	if kind != FrameSnapshot {
		return fmt.Errorf("frame of type %d on a snapshot stream", kind)
	}
	if err := t.handler.Snapshot(from, payload, body); err != nil {
		return err
	}
	_ = conn.SetWriteDeadline(time.Now().Add(t.stallAfter))
	_, err = conn.Write([]byte{1})
	return err
}

// progressReader reads with a deadline that moves with each read.
type progressReader struct {
	conn    net.Conn
	timeout time.Duration
}

func (r *progressReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(r.timeout))
	return r.conn.Read(p)
}

type progressWriter struct {
	conn    net.Conn
	timeout time.Duration
}

func (w *progressWriter) Write(p []byte) (int, error) {
	_ = w.conn.SetWriteDeadline(time.Now().Add(w.timeout))
	return w.conn.Write(p)
}

// SendSnapshot sends a snapshot on a connection of its own, waits for the answer, and calls done.
func (t *Transport) SendSnapshot(to znode.MemberID, frame []byte, body io.Reader, timeout time.Duration, done func(error)) {
	done(t.streamSnapshot(to, frame, body, timeout))
}

func (t *Transport) streamSnapshot(to znode.MemberID, frame []byte, body io.Reader, timeout time.Duration) error {
	p := t.peer(to)
	if p == nil {
		return errors.New("it has left the ensemble")
	}
	conn, err := p.connectForSnapshot()
	if err != nil {
		return err
	}
	stop := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	defer stop()
	defer conn.Close()
	out := &progressWriter{conn: conn, timeout: t.stallAfter}
	if _, err := out.Write(frame); err != nil {
		return err
	}
	if _, err := io.CopyBuffer(out, struct{ io.Reader }{body}, make([]byte, 256<<10)); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(timeout))
	var one [1]byte
	if _, err := io.ReadFull(conn, one[:]); err != nil {
		return fmt.Errorf("the receiver did not confirm the snapshot: %w", err)
	}
	return nil
}

// connectForSnapshot dials the peer, or has the peer dial.
func (p *peer) connectForSnapshot() (net.Conn, error) {
	if !p.currentRoute().borrowed {
		if conn, _, err := p.t.Dial(p.id, p.address(), PurposeSnapshot); err == nil || p.t.lentBy(p.id) == nil {
			return conn, err
		}
	}
	if p.send(EncodedFrame(EndFrame(BeginFrame(nil, frameFetch), 0))) {
		select {
		case conn := <-p.fetchers:
			return conn, nil
		case <-time.After(p.t.stallAfter + DialTimeout):
		case <-p.ctx.Done():
		}
	}
	return nil, errors.New("it cannot be dialled, and has not fetched the snapshot")
}

// fetchSnapshot receives a snapshot from a member that cannot dial this one.
func (t *Transport) fetchSnapshot(from znode.MemberID) {
	p := t.peer(from)
	if p == nil {
		return
	}
	conn, _, err := t.Dial(from, p.address(), PurposeFetch)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(t.ctx, func() { _ = conn.Close() })()
		err = t.serveSnapshot(conn, from)
	}
	if err != nil {
		t.refused("ensemble connection closed", p.address(), err)
	}
}

// fetcher is an accepted connection in the hands of a snapshot's sender. Close gives it back.
type fetcher struct {
	net.Conn
	release context.CancelFunc
}

func (f fetcher) Close() error {
	f.release()
	return nil
}

// serveFetch gives a connection to the snapshot that waits for it, and returns when that is sent.
func (t *Transport) serveFetch(conn net.Conn, from znode.MemberID) error {
	inUse, release := context.WithCancel(t.ctx)
	defer release()
	if p := t.peer(from); p != nil && t.isProtected(conn) {
		select {
		case p.fetchers <- fetcher{conn, release}:
			<-inUse.Done()
			return nil
		case <-time.After(helloTimeout):
		}
	}
	return fmt.Errorf("no snapshot waits for member %d", from)
}

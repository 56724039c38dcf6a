package transport

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"time"

	"understudy/internal/coordination/znode"
	"understudy/internal/platform/socket"
)

// One connection between two members is enough. A pod often has no name before it is ready, and a firewall may let
// connections pass in one direction only. So a member that cannot dial another one borrows the connection that the other
// has dialled, and writes its stream there. It keeps dialling: only the address shows which of two processes is the member.

// borrowAfter lets an attempt to dial come first, when a member has just started.
const borrowAfter = 50 * time.Millisecond

// accepted is a connection that another member has dialled for its stream.
type accepted struct {
	conn  net.Conn
	hello Hello
	ended chan struct{}
	// lends: the member reads what this one writes, and the connection is as protected as one that this member dials.
	lends bool
	// begin writes what precedes our stream, at its first call.
	begin func() error
}

// lentBy returns the latest connection of a member that can carry our stream; nil if there is none.
func (t *Transport) lentBy(id znode.MemberID) (latest *accepted) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, in := range t.mu.streams {
		if in.hello.From == id && in.lends {
			latest = in
		}
	}
	return latest
}

// borrow writes our stream on the peer's connections, until ctx ends.
func (p *peer) borrow(ctx context.Context) {
	for {
		in := p.t.lentBy(p.id)
		select {
		case <-ctx.Done():
			return
		case <-time.After(borrowAfter):
		}
		if in == nil || in != p.t.lentBy(p.id) {
			continue
		}
		if in.begin() != nil {
			_ = in.conn.Close()
			continue
		}
		p.stream(ctx, route{conn: in.conn, incarnation: in.hello.Incarnation, borrowed: true}, in.hello, in.ended)
	}
}

// beginBorrowed begins our stream as on a connection of our own, so that the member makes the same checks.
func (t *Transport) beginBorrowed(conn net.Conn, to znode.MemberID) error {
	socket.BreakWhenSilent(conn, streamSilenceMin+helloTimeout)
	_ = conn.SetWriteDeadline(time.Now().Add(t.stallAfter))
	_, err := conn.Write(append(t.hello(to, PurposeStream, HelloMembers).Append(nil), t.members.StartsFrame()...))
	return err
}

// lend reads a connection that this member has dialled, until it ends. Nothing arrives unless the other member borrows it.
func (t *Transport) lend(conn net.Conn, answer Hello) error {
	in := bufio.NewReaderSize(conn, helloBytes)
	if arrived, _ := in.Peek(1); len(arrived) == 0 {
		return nil
	}
	h, err := ReadHello(in)
	if err != nil {
		return err
	}
	status := t.members.Check(h)
	if h.From != answer.From || h.Incarnation != answer.Incarnation {
		status = HelloImpostor
	}
	if status != HelloWelcome {
		return fmt.Errorf("hello of member %d refused: %s", h.From, status)
	}
	return t.readStream(in, h)
}

package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"syscall"
	"time"

	"understudy/internal/coordination/znode"
	"understudy/internal/platform/socket"
)

var errOtherMember = errors.New(HelloNotMe.String())

// Dial opens a connection to the first address of a member that answers, and exchanges hellos. A refusal
// is evidence that the process is dead, so dial reports one only if all addresses refuse.
func (t *Transport) Dial(to znode.MemberID, first string, why Purpose) (conn net.Conn, answer Hello, failed error) {
	for _, addr := range t.members.Addresses(to, first) {
		conn, answer, err := t.dialAt(to, addr, why)
		if err == nil {
			return conn, answer, nil
		}
		if failed == nil || errors.Is(failed, syscall.ECONNREFUSED) {
			failed = err
		}
	}
	for _, addr := range t.members.SpareAddresses(to, first) {
		conn, answer, err := t.dialAt(to, addr, why)
		if err == nil {
			return conn, answer, nil
		}
		if errors.Is(failed, errOtherMember) { // that says nothing about this member
			failed = err
		}
	}
	return nil, Hello{}, failed
}

// dialAt opens a connection to one address of a member and exchanges hellos.
func (t *Transport) dialAt(to znode.MemberID, addr string, why Purpose) (net.Conn, Hello, error) {
	conn, err := t.encryption.dial(t.ctx, addr)
	if err != nil {
		return nil, Hello{}, err
	}
	release := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	began := time.Now()
	answer, err := t.greet(conn, to, addr, why)
	release()
	if err != nil {
		_ = conn.Close()
		return nil, Hello{}, err
	}
	limit := t.stallAfter // the receiver of a snapshot may wait for its disk
	if why == PurposeStream {
		limit = streamSilenceMin + 4*time.Since(began)
	}
	socket.BreakWhenSilent(conn, limit)
	return conn, answer, nil
}

// hello is this member's hello.
func (t *Transport) hello(to znode.MemberID, why Purpose, status HelloStatus) Hello {
	h := t.members.Hello(to, why, status)
	h.Entries = znode.BatchVersion
	return h
}

func (t *Transport) greet(conn net.Conn, to znode.MemberID, addr string, why Purpose) (Hello, error) {
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	if err := t.login.prove(conn, HostOf(addr)); err != nil {
		return Hello{}, err
	}
	if _, err := conn.Write(t.hello(to, why, HelloMembers).Append(nil)); err != nil {
		return Hello{}, err
	}
	answer, err := ReadHello(conn)
	switch {
	case err != nil:
		return Hello{}, err
	case answer.From != to:
		return Hello{}, errOtherMember
	case answer.Status != HelloWelcome && answer.Status < helloStarts:
		return Hello{}, errors.New(answer.Status.String())
	case t.members.IsCopy(answer.Incarnation):
		return Hello{}, ErrCopiedDirectory
	}
	if why == PurposeStream && answer.Status >= helloStarts {
		if _, err := conn.Write(t.members.StartsFrame()); err != nil {
			return Hello{}, err
		}
	}
	return answer, conn.SetDeadline(time.Time{})
}

// lookupTimeout lets the system's resolver get past name servers that are down.
const lookupTimeout = 30 * time.Second

// dialWithin calls dial, with a timeout that counts from the moment at which the name is resolved.
func dialWithin(ctx context.Context, timeout time.Duration, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(lookupTimeout, cancel)
	defer timer.Stop()
	// The trace reaches every net.Dialer, not only those of HTTP.
	conn, err := dial(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectStart: func(_, _ string) { timer.Reset(timeout) }}))
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("no answer in time: %w", err)
	}
	return conn, err
}

// HostOf returns the host of an address.
func HostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// Reachable reports whether other machines can use an address.
func Reachable(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && host != "" && (ip == nil || !ip.IsUnspecified())
}

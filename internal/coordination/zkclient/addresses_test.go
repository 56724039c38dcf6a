package zkclient

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/platform/port/porttest"
)

func TestConnectNamesItsLastFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		cause := errors.New("no such host")
		_, err := Connect(ctx, Config{Servers: "zk:2181", lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			time.Sleep(time.Millisecond)
			return nil, cause
		}})
		if !errors.Is(err, cause) || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		time.Sleep(time.Minute) // the client's goroutines end
	})
}

// One name represents all members, and any of them may be silent.
func TestASilentAddressLeavesTimeForTheNext(t *testing.T) {
	t.Parallel()
	listener := porttest.Listen(t)
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	ctx, cancel := context.WithTimeout(t.Context(), connectTimeoutMax)
	defer cancel()
	limits := make(chan time.Duration, 1)
	_, _ = Connect(ctx, Config{
		Servers: "ensemble:" + port,
		lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			return slices.Repeat([]netip.Addr{netip.MustParseAddr("127.0.0.1")}, 3), nil
		},
		Secure: func(attempt context.Context, conn net.Conn, _ string) (net.Conn, error) {
			deadline, _ := attempt.Deadline()
			limits <- time.Until(deadline)
			cancel()
			<-attempt.Done()
			return nil, errors.Join(attempt.Err(), conn.Close())
		},
	})
	if limit := <-limits; limit > connectTimeoutMax/3 {
		t.Errorf("the first of three addresses may take %v of %v", limit, connectTimeoutMax)
	}
}

package socket

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
)

func TestANameKeepsItsAddressesWhileItsLookupIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n names
		for i, step := range []struct {
			takes  time.Duration
			answer string
			err    error
			want   string
		}{
			{5 * time.Second, "10.0.0.1", nil, "[10.0.0.1] after 5s"},
			{0, "10.0.0.2", nil, "[10.0.0.2] after 0s"},
			{5 * time.Second, "10.0.0.3", nil, "[10.0.0.2] after 50ms"},
			{0, "", &net.DNSError{IsTemporary: true}, "[10.0.0.3] after 0s"},
			{0, "", &net.DNSError{IsNotFound: true}, "[] after 0s"},
			{time.Second, "", &net.DNSError{IsTimeout: true}, "[] after 1s"},
		} {
			lookup := func(context.Context, string, string) ([]netip.Addr, error) {
				if time.Sleep(step.takes); step.err != nil {
					return nil, step.err
				}
				return []netip.Addr{netip.MustParseAddr(step.answer)}, nil
			}
			began := time.Now()
			ips, err := n.find(t.Context(), "host", lookup)
			if got := fmt.Sprint(ips, " after ", time.Since(began)); got != step.want || (err == nil) != (ips != nil) {
				t.Errorf("step %d: %s, %v; want %s", i, got, err, step.want)
			}
			time.Sleep(lookupMax)
			synctest.Wait()
		}
	})
}

// A refusal is evidence that a process has died.
func TestDialPassesARefusalOn(t *testing.T) {
	listener := porttest.Listen(t)
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	conn, err := Dial(t.Context(), "tcp", "localhost:"+port)
	must.NoError(t, err)
	_, _ = conn.Close(), listener.Close()
	if _, err := Dial(t.Context(), "tcp", listener.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Error(err)
	}
}

func TestASilentAddressDoesNotHideTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, refusing, open := netip.MustParseAddr("fd00::1"), netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
		dial := func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
			switch ip {
			case silent:
				<-ctx.Done()
				return nil, ctx.Err()
			case refusing:
				return nil, syscall.ECONNREFUSED
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		for _, c := range []struct {
			ips   []netip.Addr
			takes time.Duration
			err   error
		}{
			{[]netip.Addr{open, silent}, 0, nil},
			{[]netip.Addr{refusing, open}, 0, nil},
			{[]netip.Addr{silent, refusing, open}, headStart, nil},
			{[]netip.Addr{refusing, refusing}, 0, syscall.ECONNREFUSED},
			{[]netip.Addr{silent, refusing}, time.Second, context.DeadlineExceeded},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			began := time.Now()
			conn, err := dialAny(ctx, c.ips, dial)
			if cancel(); !errors.Is(err, c.err) || (conn == nil) == (err == nil) || time.Since(began) != c.takes {
				t.Errorf("%v: %v, %v after %v", c.ips, conn, err, time.Since(began))
			}
		}
	})
}

// A caller that dials again after a silent port has used its time must not hear of a name server.
func TestOnlyASlowLookupBlamesTheNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n names
		lookup := func(context.Context, string, string) ([]netip.Addr, error) {
			time.Sleep(time.Second)
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
		}
		for i, step := range []struct {
			left   time.Duration
			blames bool
		}{{0, false}, {time.Millisecond, true}, {time.Millisecond, false}, {0, false}} {
			ctx, cancel := context.WithTimeout(t.Context(), step.left)
			_, err := n.find(ctx, "host", lookup)
			if cancel(); errors.As(err, new(*net.DNSError)) != step.blames {
				t.Errorf("step %d: %v", i, err)
			}
			time.Sleep(lookupMax)
		}
	})
}

func TestAwaitNeedsAMajorityOfTheNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookup := func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			switch host {
			case "slow":
				time.Sleep(5 * time.Second)
			case "silent":
				<-ctx.Done()
				return nil, ctx.Err()
			case "unknown":
				return nil, &net.DNSError{IsNotFound: true}
			}
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
		}
		for _, c := range []struct {
			servers []string
			takes   time.Duration
			fails   bool
		}{
			{[]string{"slow:1", "10.0.0.2:1", "silent:1"}, 5 * time.Second, false},
			{[]string{"unknown:1", "unknown:2", "slow:1"}, 5 * time.Second, false},
			{[]string{"unknown:1", "silent:1"}, lookupMax, true},
			{nil, 0, false},
		} {
			began := time.Now()
			if err := new(names).await(t.Context(), c.servers, lookup); (err != nil) != c.fails || time.Since(began) != c.takes {
				t.Errorf("%v: %v after %v", c.servers, err, time.Since(began))
			}
			time.Sleep(lookupMax)
		}
	})
}

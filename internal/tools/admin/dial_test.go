package admin

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/journal"
)

func TestOnlyTheFirstQuestionWaitsForASilentPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 10 * time.Second
		delays := map[string]time.Duration{"near": time.Millisecond, "far": 2 * time.Second, "silent": time.Hour}
		var healed atomic.Bool
		dial := newImpatient(func(_ context.Context, _, address string) (net.Conn, error) {
			delay := delays[address]
			if address == "silent" && healed.Load() {
				delay = time.Millisecond
			}
			if time.Sleep(min(delay, timeout)); delay > timeout {
				return nil, context.DeadlineExceeded
			}
			conn, _ := net.Pipe()
			return conn, nil
		}).dial
		expect := func(address string, connects bool, within time.Duration) {
			t.Helper()
			began := time.Now()
			_, err := dial(t.Context(), "tcp", address)
			if took := time.Since(began); connects != (err == nil) || took > within {
				t.Fatalf("%s: %v after %v", address, err, took)
			}
			if failed, _ := errors.AsType[*net.OpError](err); err != nil && (failed == nil || failed.Timeout()) {
				t.Fatalf("%s: kgo would not take this for a refusal: %v", address, err)
			}
		}
		expect("near", true, time.Millisecond)
		expect("silent", false, 2*time.Second)
		for range 3 {
			expect("silent", false, 100*time.Millisecond)
			time.Sleep(timeout)
		}
		healed.Store(true)
		expect("silent", true, time.Millisecond)
		expect("far", false, 2*time.Second)
		time.Sleep(time.Second)
		expect("far", true, 2*time.Second)
	})
}

func TestTheOnlyAddressGetsAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := newImpatient(func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(9 * time.Second)
			return nil, nil
		}).dial(t.Context(), "tcp", "far")
		if err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyAClosedOrRefusedConnectionLeadsToTheNextBroker(t *testing.T) {
	reset := &net.OpError{Op: "read", Err: syscall.ECONNRESET}
	for _, test := range []struct {
		first error
		want  int
	}{
		{nil, 1},
		{kerr.GroupAuthorizationFailed, 1},
		{&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, 1},
		{&net.OpError{Op: "dial", Err: errNoAnswer}, 2},
		{&kadm.ShardErrors{Errs: []kadm.ShardError{{Err: reset}}}, 2},
	} {
		asked := 0
		_, _ = askNextBroker(func() (int, error) {
			if asked++; asked == 1 {
				return 0, test.first
			}
			return 0, nil
		})
		if asked != test.want {
			t.Errorf("after %v: %d questions, want %d", test.first, asked, test.want)
		}
	}
}

// Both brokers are silent to their witnesses. One is frozen, and the other only cut off from them.
func TestASuspectHasToAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials := newImpatient(func(_ context.Context, _, address string) (net.Conn, error) {
			conn, server := net.Pipe()
			if address == "cut-off:1" {
				go func() {
					if _, err := server.Read(make([]byte, 100)); err == nil {
						_, _ = server.Write([]byte{0})
					}
				}()
			}
			t.Cleanup(func() { _ = server.Close() })
			return conn, nil
		})
		response := &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "frozen", Port: 1}, {NodeID: 2, Host: "cut-off", Port: 1}}}
		response.UnknownTags.Set(journal.TroubleTag, []byte(`{"unresponsive":[{"broker":1,"witnesses":[3,4]},{"broker":2,"witnesses":[3,4]}]}`))
		dials.suspectSilent(response)
		for _, address := range []string{"healthy:1", "cut-off:1"} {
			if _, err := dials.dial(t.Context(), "tcp", address); err != nil {
				t.Errorf("%s: %v", address, err)
			}
		}
		for _, within := range []time.Duration{firstDialWait, laterDialWait} {
			began := time.Now()
			if _, err := dials.dial(t.Context(), "tcp", "frozen:1"); !errors.Is(err, errNoAnswer) || time.Since(began) > within {
				t.Errorf("the frozen broker: %v after %v", err, time.Since(began))
			}
		}
	})
}

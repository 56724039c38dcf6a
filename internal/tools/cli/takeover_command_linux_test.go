package cli

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

func TestATakeoverInTurnsStopsNoMemberAfterAFailure(t *testing.T) {
	longtest.Slow(t) // it needs sh
	t.Chdir(t.TempDir())
	all := takeover{pace: pace{limit: time.Minute}, members: []string{"a:1", "b:1", "c:1"}, inTurns: true}
	all.stop = `echo stop $COORDINATOR_HOST >>ran; [ $COORDINATOR_HOST = a ]`
	all.undo = `echo undo $COORDINATOR_HOST >>ran; [ $COORDINATOR_HOST != a ]`
	cause := all.stopAll(t.Context())
	if err := all.undoAll(t.Context(), cause); cause == nil || !errors.Is(err, cause) || !strings.Contains(err.Error(), "--undo failed") {
		t.Errorf("the result is %v", err)
	}
	ran, err := os.ReadFile("ran")
	must.NoError(t, err)
	if string(ran) != "stop a\nstop b\nundo a\nundo b\nundo c\n" {
		t.Errorf("these ran:\n%s", ran)
	}
}

func TestAStartInTurnsMayWaitForTheOtherMembers(t *testing.T) {
	longtest.Slow(t) // it needs sh
	t.Chdir(t.TempDir())
	all := takeover{pace: pace{limit: time.Minute}, inTurns: true}
	for range 2 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must.NoError(t, err)
		defer listener.Close()
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				_ = conn.Close()
			}
		}()
		all.members = append(all.members, listener.Addr().String())
	}
	all.start = `touch $COORDINATOR_PORT; until [ $(ls | wc -l) = 2 ]; do sleep 0.1; done`
	must.NoError(t, all.startAll(t.Context()))
}

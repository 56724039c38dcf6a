//go:build unix

package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
)

func TestTerminatedMemberCommitsAndLeaves(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 1, []int32{1})
	terminate := func() { s.must(syscall.Kill(os.Getpid(), syscall.SIGTERM)) }
	_, err := s.execute(t.Context(), "consume a -g g", &meanwhile{terminate})
	s.must(err)
	s.expect("group show g", "empty, .* READER a 0 1 1 0 - ok$")
	if _, err := s.execute(t.Context(), "consume a -n 2", &meanwhile{terminate}); err == nil {
		t.Error("one of two records is a success")
	}
}

// A server that stands still accepts connections, and answers nothing.
func TestInterruptWhileAServerIsSilent(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer silent.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := admin.Connection{Servers: silent.Addr().String()}.LocateEnsemble(ctx)
		ended <- err
	}()
	conn, err := silent.Accept()
	must.NoError(t, err)
	defer conn.Close()
	interrupt()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

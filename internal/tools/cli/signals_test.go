//go:build unix

package cli

import (
	"os"
	"syscall"
	"testing"

	"understudy/internal/checks/longtest"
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

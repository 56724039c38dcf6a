package main

import (
	"os"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"understudy/internal/checks/must"
)

func TestTheProgramIsLockedInMemory(t *testing.T) {
	probe := make([]byte, 64<<20)
	if err := unix.Mlock(probe); err != nil {
		t.Skipf("needs root or ulimit -l 65536: %v", err)
	}
	must.NoError(t, unix.Munlock(probe))
	keepProgramInMemory()
	status, err := os.ReadFile("/proc/self/status")
	must.NoError(t, err)
	must.NoError(t, unix.Munlockall())
	if !regexp.MustCompile(`VmLck:\s+\d{5} kB`).Match(status) {
		t.Errorf("want 10 to 99 MB locked:\n%s", status)
	}
}

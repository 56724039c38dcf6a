package processor

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRelaxTimersKeepsAChosenSlack(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the thread ends with the test
	for _, pair := range [][2]int{{1000, 1000}, {int(usualSlack), int(slack)}} {
		before, want := pair[0], pair[1]
		if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(before), 0, 0, 0); err != nil {
			t.Fatal(err)
		}
		RelaxTimers()
		if got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); got != want {
			t.Errorf("a slack of %d has become %d: %v", before, got, err)
		}
	}
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		text, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns") // only with CAP_SYS_NICE
		if err == nil && thread.Name() != strconv.Itoa(unix.Gettid()) && strings.TrimSpace(string(text)) != strconv.Itoa(int(slack)) {
			t.Errorf("thread %s has a slack of %s", thread.Name(), text)
		}
	}
}

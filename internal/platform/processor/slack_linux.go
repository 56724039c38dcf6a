package processor

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	usualSlack = 50 * time.Microsecond // Linux's default
	slack      = 400 * time.Microsecond
)

// RelaxTimers lets the sleeps of all threads of the process last a little longer, unless the user has chosen their
// slack. Each write to a file wakes Go's monitor thread, which then looks for blocked threads every 20 µs until the
// process is idle. At ordinary rates that is a sixth of a broker's work. With this slack it mostly looks once.
func RelaxTimers() {
	if current, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || time.Duration(current) != usualSlack {
		return
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0); errno == 0 {
		return
	}
	// That works in releases, but not in a build with cgo. This way needs CAP_SYS_NICE.
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		_ = os.WriteFile(fmt.Sprintf("/proc/%s/timerslack_ns", thread.Name()), strconv.AppendInt(nil, int64(slack), 10), 0)
	}
}

//go:build chaos

package vfs

import (
	"encoding/json"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	_ "unsafe" // for go:linkname
)

// ordersVariable names a file with Orders, which is read repeatedly. Only the fault matrix (bench/chaos) builds a
// program with the tag chaos.
const ordersVariable = "UNDERSTUDY_CHAOS"

// Orders are the faults of the disk and the clock to simulate.
type Orders struct {
	WriteDelayMs int   `json:"write_delay_ms"` // added to each write
	SyncDelayMs  int   `json:"sync_delay_ms"`
	SyncFails    bool  `json:"sync_fails"` // with EIO
	ClockSeconds int64 `json:"clock_seconds"`
}

const ordersEvery = 10 * time.Millisecond

// clockShift is added to the wall clock by the patched package time that bench/chaos builds with
// (go build -overlay). The original package time ignores it.
//
//go:linkname clockShift time.chaosShift
var clockShift int64

// hooked adds the ordered faults to the disk. All calls in a process return the same file system.
func hooked(fsys FS) FS {
	hookOnce.Do(func() { hookedFS = hook(fsys) })
	return hookedFS
}

var (
	hookOnce sync.Once
	hookedFS FS
)

func hook(fsys FS) FS {
	path := os.Getenv(ordersVariable)
	if path == "" {
		return fsys
	}
	var orders atomic.Pointer[Orders]
	orders.Store(&Orders{})
	go obey(path, &orders)
	return WithFaults(fsys, func(op Operation, path string) error {
		now := orders.Load()
		switch op {
		case OpWrite:
			time.Sleep(time.Duration(now.WriteDelayMs) * time.Millisecond)
		case OpSync, OpSyncDir:
			time.Sleep(time.Duration(now.SyncDelayMs) * time.Millisecond)
			if now.SyncFails {
				return &os.PathError{Op: "fdatasync", Path: path, Err: syscall.EIO}
			}
		}
		return nil
	})
}

// obey follows the orders in a file until the process ends. After each change it writes the orders
// that are in effect, and the resulting time, to a second file named path.obeyed.
func obey(path string, orders *atomic.Pointer[Orders]) {
	var taken Orders
	reported := false
	for ; ; time.Sleep(ordersEvery) {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // no orders yet
		}
		var read Orders
		if json.Unmarshal(text, &read) != nil || read == taken && reported {
			continue
		}
		taken, reported = read, true
		orders.Store(&read)
		clockShift = read.ClockSeconds
		report, _ := json.Marshal(map[string]any{"orders": read, "now": time.Now().Unix()}) // cannot fail
		_ = os.WriteFile(path+".obeyed", report, osFileMode)                                // bench/chaos waits for it
	}
}

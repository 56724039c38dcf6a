package main

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// majorityWaitMax is how long `systemctl start` waits for a member's ensemble. Operators start the
// machines one after the other, and systemctl shows nothing while it waits.
const majorityWaitMax = 5 * time.Second

// isUnit reports whether this process is the service of a systemd unit, and not only one of its children.
func isUnit() bool {
	return os.Getenv("NOTIFY_SOCKET") != "" || os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid())
}

// notifySystemd sends lines of sd_notify(3), if systemd listens for them.
func notifySystemd(lines ...string) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	message := []byte(strings.Join(lines, "\n"))
	toSystemd.Lock()
	defer toSystemd.Unlock()
	if kept := toSystemd.connection; kept != nil {
		if _, err := kept.Write(message); err == nil {
			return nil
		}
		kept.Close() // systemd may have a new socket
	}
	var err error
	if toSystemd.connection, err = net.Dial("unixgram", socket); err != nil {
		return fmt.Errorf("cannot reach systemd: %w", err)
	}
	_, err = toSystemd.connection.Write(message)
	return err
}

// toSystemd stays open, so that a sign of life needs no free descriptor.
var toSystemd struct {
	sync.Mutex
	connection net.Conn
}

// showStatus sets the line that `systemctl status` shows.
func showStatus(status string) {
	_ = notifySystemd("STATUS=" + status) // reportStarted reports a failure
}

// reportStarted ends `systemctl start`. The watchdog counts from now on, so it cannot end a long recovery.
func reportStarted(status string) {
	if err := notifySystemd("READY=1", "STATUS="+status); err != nil {
		fmt.Fprintln(os.Stderr, "understudy:", err)
	}
	startWatchdog()
}

// startWatchdog tells systemd until the end of the process that it is not frozen. The goroutine takes no
// lock of a server and writes no log: a server whose disk hangs resigns by itself, and a restart would not help it.
var startWatchdog = sync.OnceFunc(func() {
	if interval := watchdogInterval(os.Getenv, os.Getpid()); interval > 0 {
		go func() {
			for range time.Tick(interval) {
				_ = notifySystemd("WATCHDOG=1") // if systemd misses them, it ends the process and says why
			}
		}()
	}
})

// watchdogInterval returns the time between two signs of life, or 0 if systemd expects none from this process.
// It is a small part of WatchdogSec, so that nearly all of that remains for a delay.
func watchdogInterval(environment func(name string) string, pid int) time.Duration {
	microseconds, err := strconv.ParseUint(environment("WATCHDOG_USEC"), 10, 50)
	if watched := environment("WATCHDOG_PID"); err != nil || watched != "" && watched != strconv.Itoa(pid) {
		return 0
	}
	return time.Duration(microseconds) * time.Microsecond / 8
}

//go:build unix

package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func runWithChildren(ctx context.Context, shell *exec.Cmd, rest leftovers) error {
	// The guard kills the command's group if this process dies, and so closes the pipe.
	guard := exec.Command("sh", "-c", `read group || exit; read never; kill -s KILL -- "-$group"`)
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	toGuard, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		return err
	}
	defer func() { _, _ = guard.Process.Kill(), guard.Wait() }()

	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	defer lendTerminal(shell.SysProcAttr)()
	shell.Cancel = func() error {
		family{shell.Process.Pid: true}.end()
		return nil
	}
	if err := shell.Start(); err != nil {
		return err
	}
	fmt.Fprintln(toGuard, shell.Process.Pid)
	children := family{shell.Process.Pid: true}
	err = shell.Wait()
	if err == nil && rest != leaveRunning && !children.await(ctx) {
		if rest == awaitOrLeave && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			fmt.Fprintln(shell.Stderr, "WARN: the command has left processes running; start servers with setsid, so that nothing waits for them")
			return nil
		}
		err = errors.New("its processes in the background have not ended")
	}
	if err != nil {
		children.end()
	}
	return err
}

// lending is held by the command that has the terminal.
var lending sync.Mutex

// lendTerminal lets a new process group ask for passwords, and get Ctrl-C, if this process could.
func lendTerminal(to *syscall.SysProcAttr) (takeBack func()) {
	terminal, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return func() {}
	}
	descriptor, own := int(terminal.Fd()), syscall.Getpgrp()
	if foreground, err := unix.IoctlGetInt(descriptor, unix.TIOCGPGRP); err != nil || foreground != own || !lending.TryLock() {
		return func() { terminal.Close() }
	}
	to.Foreground, to.Ctty = true, descriptor
	return func() {
		defer lending.Unlock()
		defer terminal.Close()
		signal.Ignore(syscall.SIGTTOU)                               // it would stop this process
		_ = unix.IoctlSetPointerInt(descriptor, unix.TIOCSPGRP, own) // the terminal may be gone
	}
}

// family has the process groups of a command.
type family map[int]bool

// runs reports whether a process is left. With /proc, it ignores zombies, and adds the groups that children have made, as
// timeout(1) does.
func (f family) runs() (runs bool) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	if len(files) == 0 {
		return f.signal(0)
	}
	parents, groups := map[int]int{}, map[int]int{}
	for _, file := range files {
		var id, parent, group int
		var state string
		line, _ := os.ReadFile(file) // "ID (NAME) STATE PARENT GROUP …", or nothing if it has ended
		fields := filepath.Base(filepath.Dir(file)) + string(line[bytes.LastIndexByte(line, ')')+1:])
		if _, err := fmt.Sscan(fields, &id, &state, &parent, &group); err == nil && state != "Z" {
			parents[id], groups[id] = parent, group
		}
	}
	for known := 0; known < len(f); {
		known = len(f)
		for id, group := range groups {
			if f[group] || (id == group && f[groups[parents[id]]]) {
				f[group], runs = true, true
			}
		}
	}
	return runs
}

func (f family) signal(number syscall.Signal) (found bool) {
	for group := range f {
		found = syscall.Kill(-group, number) == nil || found
	}
	return found
}

// await reports whether all processes have ended before ctx.
func (f family) await(ctx context.Context) bool {
	for f.runs() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(50 * time.Millisecond):
		}
	}
	return true
}

func (f family) end() {
	for _, number := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		if f.runs() {
			f.signal(number)
			ctx, cancel := context.WithTimeout(context.Background(), endGrace)
			f.await(ctx)
			cancel()
		}
	}
}

//go:build unix

package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func runInThisGroup(shell *exec.Cmd) error {
	mark := "UNDERSTUDY_COMMAND=" + rand.Text()
	shell.Env = append(shell.Env, mark)
	shell.Cancel = func() error {
		marked(shell.Process.Pid, mark).end()
		return nil
	}
	if err := shell.Start(); err != nil {
		return err
	}
	err := shell.Wait()
	if err != nil {
		marked(shell.Process.Pid, mark).end()
	}
	return err
}

func runInOwnGroup(ctx context.Context, shell *exec.Cmd, rest leftovers) error {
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

	tty := openTerminal()
	defer tty.close()
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: tty.isOurs(), Ctty: int(tty)}
	var cancelled error // it is read after Wait
	shell.Cancel = func() error {
		cancelled = ctx.Err()
		groupsOf(shell.Process.Pid).end()
		return nil
	}
	lent := shell.SysProcAttr.Foreground
	if err := shell.Start(); err != nil {
		tty.takeBack(lent)
		return err
	}
	fmt.Fprintln(toGuard, shell.Process.Pid)
	children := groupsOf(shell.Process.Pid)
	err = tty.wait(shell.Process.Pid, lent)
	_ = shell.Wait() // the process is gone, but Cancel may still run
	err = cmp.Or(err, cancelled)
	if err == nil && rest != leaveRunning && !children.await(ctx) {
		if rest == awaitOrLeave && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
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

// ownTerminal is a descriptor of this process's terminal, or -1. Only the process group in its foreground can ask for
// passwords, and only that group gets Ctrl-C and Ctrl-Z.
type ownTerminal int

func openTerminal() ownTerminal {
	descriptor, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1
	}
	return ownTerminal(descriptor)
}

// hasTerminal reports whether a command could ask the user. ssh does that even if all streams are redirected.
func hasTerminal() bool {
	tty := openTerminal()
	defer tty.close()
	return tty >= 0
}

func (t ownTerminal) close() {
	if t >= 0 {
		_ = unix.Close(int(t))
	}
}

func (t ownTerminal) isOurs() bool {
	foreground, err := unix.IoctlGetInt(int(t), unix.TIOCGPGRP)
	return err == nil && foreground == syscall.Getpgrp()
}

func (t ownTerminal) takeBack(lent bool) {
	if lent {
		signal.Ignore(syscall.SIGTTOU)                                         // it would stop this process
		_ = unix.IoctlSetPointerInt(int(t), unix.TIOCSPGRP, syscall.Getpgrp()) // the terminal may be gone
	}
}

// wait waits for the leader of a process group, and takes the terminal back. If the terminal stops that group, this
// process stops, too: the user's shell knows no other.
func (t ownTerminal) wait(leader int, lent bool) error {
	defer func() { t.takeBack(lent) }()
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(leader, &status, syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return err
		case status.Signaled():
			return fmt.Errorf("signal: %v", status.Signal())
		case status.Exited() && status.ExitStatus() != 0:
			return fmt.Errorf("exit status %d", status.ExitStatus())
		case status.Exited():
			return nil
		case t >= 0 && slices.Contains([]syscall.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}, status.StopSignal()):
			if lent || !t.isOurs() { // otherwise it has asked after fg, and only lacks the terminal
				t.takeBack(lent)
				suspend()
			}
			lent = t.isOurs() && unix.IoctlSetPointerInt(int(t), unix.TIOCSPGRP, leader) == nil
			_ = syscall.Kill(-leader, syscall.SIGCONT) // it may have ended
		}
	}
}

// suspend stops this process group as Ctrl-Z does, and returns when it continues.
func suspend() {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	_ = syscall.Kill(0, syscall.SIGTSTP) // a process may signal itself
	select {
	case <-continued:
	case <-time.After(time.Second): // the system stops no group that no shell could continue
	}
}

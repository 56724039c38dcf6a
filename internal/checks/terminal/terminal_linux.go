package terminal

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"understudy/internal/checks/must"
)

// Keys that send signals.
const (
	CtrlC = "\x03"
	CtrlZ = "\x1a"
)

// Terminal is a shell that runs until the test ends.
type Terminal struct {
	t        *testing.T
	keyboard *os.File
	unread   string // what the screen has shown since the last Await
}

// Open starts sh in a folder, with an environment.
func Open(t *testing.T, dir string, environment []string) *Terminal {
	descriptor, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	must.NoError(t, err)
	keyboard := os.NewFile(uintptr(descriptor), "terminal")
	number, err := unix.IoctlGetUint32(descriptor, unix.TIOCGPTN)
	must.NoError(t, errors.Join(err, unix.IoctlSetPointerInt(descriptor, unix.TIOCSPTLCK, 0)))
	screen, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must.NoError(t, err)
	defer screen.Close()
	shell := exec.Command("sh", "-i")
	shell.Dir, shell.Env = dir, environment
	shell.Stdin, shell.Stdout, shell.Stderr = screen, screen, screen
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must.NoError(t, shell.Start())
	t.Cleanup(func() { _, _, _ = keyboard.Close(), shell.Process.Kill(), shell.Wait() }) // its jobs get SIGHUP
	return &Terminal{t: t, keyboard: keyboard}
}

// Type presses keys.
func (term *Terminal) Type(keys string) {
	term.t.Helper()
	_, err := term.keyboard.WriteString(keys)
	must.NoError(term.t, err)
}

// Await waits until the screen shows a text, and returns what it has shown before. The screen also shows what is typed.
func (term *Terminal) Await(text string) (before string) {
	term.t.Helper()
	must.NoError(term.t, term.keyboard.SetReadDeadline(time.Now().Add(3*time.Minute)))
	for buffer := make([]byte, 4096); !strings.Contains(term.unread, text); {
		n, err := term.keyboard.Read(buffer)
		if err != nil {
			term.t.Fatalf("%v; the screen lacks %q:\n%s", err, text, term.unread)
		}
		term.unread += string(buffer[:n])
	}
	before, term.unread, _ = strings.Cut(term.unread, text)
	return before
}

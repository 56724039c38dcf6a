//go:build unix

package main

import (
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/process/config"
)

// unitData is the variable that makes the test a server, and names its folder.
const unitData = "UNDERSTUDY_TEST_UNIT"

// TestServerInAUnit runs a server as systemd does, after the reader of its log has ended, and stops it.
func TestServerInAUnit(t *testing.T) {
	longtest.Slow(t)
	if data := os.Getenv(unitData); data != "" {
		os.Args = []string{"understudy", "start", "--kafka=127.0.0.1:0", "--zookeeper=127.0.0.1:0", "--page=false", "--data", data}
		main()
		os.Exit(0)
	}
	// A child inherits an ignored signal, as under nohup, but not a handled one.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for _, stop := range []os.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(stop.String(), func(t *testing.T) { runUnit(t, stop) })
	}
}

func runUnit(t *testing.T, stop os.Signal) {
	socket := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	reader, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestServerInAUnit$")
	server.Env = append(os.Environ(), unitData+"="+t.TempDir(), "NOTIFY_SOCKET="+socket, "WATCHDOG_USEC=80000", "WATCHDOG_PID=")
	server.Stdout, server.Stderr = log, log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		ended <- server.Wait()
		_ = systemd.Close()
	}()
	_ = systemd.SetDeadline(time.Now().Add(2 * time.Minute))
	message := make([]byte, 4096)
	for _, want := range []string{"READY=1\nSTATUS=kafka=", "WATCHDOG=1", "WATCHDOG=1"} {
		if n, err := systemd.Read(message); err != nil || !strings.HasPrefix(string(message[:n]), want) {
			t.Errorf("systemd got %q, %v, want %q", message[:n], err, want)
		}
	}
	_ = server.Process.Signal(syscall.SIGQUIT) // only prints the stacks
	_ = server.Process.Signal(stop)
	if err := <-ended; err != nil {
		t.Errorf("the server ended with %v", err)
	}
}

func TestNoServersOnWindows(t *testing.T) {
	if err := config.CheckSystem("windows"); err == nil || !strings.Contains(err.Error(), "WSL") {
		t.Errorf("Windows: %v", err)
	}
	for _, cmd := range command().Commands() {
		if cmd.GroupID == serverGroup && cmd.PreRunE == nil {
			t.Errorf("%s does not check the system", cmd.Name())
		}
	}
}

package main

import (
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"
)

// prepareServers runs before each command that starts brokers or members.
func prepareServers(*cobra.Command, []string) error {
	outliveLogReader()
	return checkSystem(runtime.GOOS)
}

// outliveLogReader lets the process continue when the reader of stdout or stderr has ended; the lines are
// then lost. Go would end it by SIGPIPE, which systemd takes for a clean stop. Unlike Ignore, Notify has
// no effect on child processes.
func outliveLogReader() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}

// checkSystem refuses Windows. The logs rely on synced directories, and on renaming and deleting open files.
func checkSystem(system string) error {
	if system == "windows" {
		return errors.New("on Windows, understudy has only the commands that work with a cluster; run its servers in WSL 2 or in a container")
	}
	return nil
}

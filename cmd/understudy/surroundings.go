package main

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"

	"understudy/internal/process/config"
)

// prepareServers runs before each command that starts brokers or members.
func prepareServers(*cobra.Command, []string) error {
	outliveLogReader()
	printStacksOnQuit()
	return config.CheckSystem(runtime.GOOS)
}

// outliveLogReader lets the process continue when the reader of stdout or stderr has ended; the lines are
// then lost. Go would end it by SIGPIPE, which systemd takes for a clean stop. Unlike Ignore, Notify has
// no effect on child processes.
func outliveLogReader() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}

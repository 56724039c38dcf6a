package cli

import (
	"context"
	"io"
	"os"
	"os/exec"
	"time"
)

// leftovers says what happens to the processes that a command leaves in the background when it succeeds.
type leftovers int

const (
	leaveRunning leftovers = iota // they may be the servers that it was to start
	awaitOrLeave                  // they may be its last steps, or such servers
	awaitOrEnd                    // they are its last steps
)

// endGrace is how long processes get after SIGTERM, which sudo passes on.
const endGrace = 2 * time.Second

// runAtTerminal runs an operator's command with further variables, each as NAME=VALUE. The command is in this process group,
// so it gets Ctrl-C and Ctrl-Z, and several can ask for passwords at the same time. If it fails, or ctx ends, its children have
// ended before the return: a late step would undo the next command.
func runAtTerminal(ctx context.Context, output io.Writer, command string, variables ...string) error {
	shell := exec.CommandContext(ctx, "sh", "-c", command)
	shell.Env = append(os.Environ(), variables...)
	shell.Stdout, shell.Stderr = output, output
	return runInThisGroup(shell)
}

// runInShell runs a command of a switch, in a process group of its own. So it can wait for steps in the background, and
// no step outlives this process: a late one could lift a fence.
func runInShell(ctx context.Context, output *os.File, command string, rest leftovers) error {
	shell := exec.CommandContext(ctx, "sh", "-c", command)
	shell.Stdout, shell.Stderr = output, output
	return runInOwnGroup(ctx, shell, rest)
}

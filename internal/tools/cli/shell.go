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

// runInShell runs an operator's command with further variables, each as NAME=VALUE. If it fails, or ctx ends, its children have
// ended before the return: a late step would undo the next command.
func runInShell(ctx context.Context, output io.Writer, command string, rest leftovers, variables ...string) error {
	running := exec.CommandContext(ctx, "sh", "-c", command)
	running.Env = append(os.Environ(), variables...)
	running.Stdout, running.Stderr = output, output
	return runWithChildren(ctx, running, rest)
}

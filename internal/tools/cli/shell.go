package cli

import (
	"context"
	"io"
	"os"
	"os/exec"
)

// runInShell runs an operator's command with further variables, each as NAME=VALUE.
func runInShell(ctx context.Context, output io.Writer, command string, variables ...string) error {
	running := exec.CommandContext(ctx, "sh", "-c", command)
	running.Env = append(os.Environ(), variables...)
	running.Stdout, running.Stderr = output, output
	return running.Run()
}

//go:build !unix

package cli

import (
	"context"
	"os/exec"
)

// runWithChildren ends only the shell, because there are no process groups.
func runWithChildren(_ context.Context, shell *exec.Cmd, _ leftovers) error { return shell.Run() }

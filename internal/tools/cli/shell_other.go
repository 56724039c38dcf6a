//go:build !unix

package cli

import (
	"context"
	"os"
	"os/exec"

	"understudy/internal/tools/cli/tools"
)

func hasTerminal() bool { return tools.IsTerminal(os.Stdin) }

// These end only the shell, because there are no process groups.

func runInThisGroup(shell *exec.Cmd) error { return shell.Run() }

func runInOwnGroup(_ context.Context, shell *exec.Cmd, _ leftovers) error { return shell.Run() }

package fleet

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// ProgramVariable names a program that tests use instead of compiling one, such as that of a release.
const ProgramVariable = "UNDERSTUDY_PROGRAM"

// Build compiles understudy into a temporary directory. It returns the path of the program, the
// directory, which callers can also use for other files, and a function that removes the directory.
// flags are flags of go build. Without any, it copies the program of ProgramVariable, if that is set.
func Build(ctx context.Context, flags ...string) (binary, dir string, remove func(), err error) {
	dir, err = os.MkdirTemp("", "understudy-built-")
	if err != nil {
		return "", "", nil, err
	}
	remove = func() { os.RemoveAll(dir) }
	binary = filepath.Join(dir, "understudy")
	command := exec.CommandContext(ctx, "go", slices.Concat([]string{"build", "-o", binary}, flags, []string{"understudy/cmd/understudy"})...)
	if given := os.Getenv(ProgramVariable); given != "" && len(flags) == 0 {
		command = exec.CommandContext(ctx, "cp", "--", given, binary)
	}
	if output, err := command.CombinedOutput(); err != nil {
		remove()
		return "", "", nil, fmt.Errorf("build understudy: %w\n%s", err, output)
	}
	return binary, dir, remove, nil
}

// WhileBuilt builds the program, calls use, and removes the program. It returns the exit status for
// a TestMain: that of use, or 1 if the build fails.
func WhileBuilt(use func(binary, dir string) (status int)) (status int) {
	binary, dir, remove, err := Build(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer remove()
	return use(binary, dir)
}

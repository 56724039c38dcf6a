package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/platform/patience"
	"understudy/internal/tools/cli/tools"
)

// configurationWarning finds the lines of config.Warn, as text or JSON.
var configurationWarning = regexp.MustCompile(`.*WARN\W+msg\W+configuration\W+key.*\n`)

// startInBackground runs this command line again as a process of its own, and passes its ready line on. That process
// inherits no terminal, pipe or other descriptor: a CI system would wait for them to close.
func startInBackground(ctx context.Context, out io.Writer, data string, timeout time.Duration) error {
	program, err := os.Executable()
	if err = errors.Join(err, os.MkdirAll(data, 0o755)); err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(data, "understudy.log"), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	earlier, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(arg string) bool { return arg == "--" })
	server := exec.Command(program, append(args, "--background=false")...)
	server.Stderr, server.SysProcAttr = log, detached()
	keepDescriptorsFromChildren()
	line, err := awaitReady(ctx, server, timeout)
	written, _ := io.ReadAll(io.NewSectionReader(log, earlier, 16<<20)) // without it, an error still names the log
	for _, warning := range configurationWarning.FindAll(written, -1) {
		_, _ = os.Stderr.Write(warning) // the log has it, too
	}
	if err == nil {
		_, err = io.WriteString(out, line)
		return err
	}
	if _, cause, found := strings.Cut("\n"+string(written), "\nunderstudy: "); found {
		cause, _, _ = strings.Cut(cause, "\n")
		err = errors.New(cause)
	} else if _, unwritable := fmt.Fprintln(log, "understudy:", err); unwritable != nil { // so the server could not tell
		err = unwritable
	}
	return fmt.Errorf("the start has failed: %w (its log is %s)", err, log.Name())
}

// awaitReady starts a server, and returns its first line. After an error, the server has ended.
func awaitReady(ctx context.Context, server *exec.Cmd, timeout time.Duration) (string, error) {
	ctx, stop := tools.UntilStopped(ctx)
	defer stop()
	ctx, cancel := patience.WithTimeout(ctx, timeout)
	defer cancel()
	stdout, err := server.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := server.Start(); err != nil {
		return "", err
	}
	spare := context.AfterFunc(ctx, func() { _ = server.Process.Kill() }) // it may have ended by itself
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if spare() && err == nil {
		return line, nil
	}
	err = cmp.Or(context.Cause(ctx), server.Wait(), errors.New("the server was stopped"))
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("the cluster did not serve within %v", timeout)
	}
	return "", err
}

func stopCommand() *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use: "stop", Short: `Stop the cluster of "understudy start", and wait for its end`, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return stopCluster(cmd.OutOrStdout(), data) },
	}
	cmd.Flags().StringVar(&data, "data", defaultData, "the data directory of the cluster")
	return cmd
}

// stopCluster ends the process that has locked a data directory. Unlike a file with its id, a lock is never stale.
func stopCluster(out io.Writer, data string) error {
	if _, err := os.Stat(filepath.Join(data, "meta.properties")); err == nil { // a log directory has such a lock, too
		return fmt.Errorf(`%s belongs to a single broker: give the --data of "understudy start"`, data)
	}
	lock := filepath.Join(data, ".lock")
	id, err := lockHolder(lock)
	if errors.Is(err, fs.ErrNotExist) || err == nil && id == 0 {
		if deleted := openDeletedLock(lock); deleted != nil {
			defer deleted.Close()
			lock = fmt.Sprint("/proc/self/fd/", deleted.Fd())
			id, err = lockHolder(lock)
		}
	}
	if errors.Is(err, fs.ErrNotExist) || err == nil && id == 0 {
		if _, err := os.Stat(data); err != nil {
			return fmt.Errorf(`%w: give the --data of "understudy start"; if that directory is gone, find the process with ps and kill it`, err)
		}
		_, err = fmt.Fprintf(out, "No cluster runs in %s.\n", data)
		return err
	}
	if err != nil {
		return err
	}
	server, err := os.FindProcess(id)
	if err == nil {
		err = server.Signal(syscall.SIGTERM)
	}
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("cannot stop process %d: %w", id, err)
	}
	waiting, cancel := patience.WithTimeout(context.Background(), shutdownBound+2*stopGrace)
	defer cancel()
	for ; waiting.Err() == nil; time.Sleep(10 * time.Millisecond) { // only a parent gets an event
		if holder, err := lockHolder(lock); err != nil || holder != id {
			return err
		}
	}
	return fmt.Errorf("process %d has not ended within %v: look at its log, or kill it", id, shutdownBound)
}

// openDeletedLock returns the lock file that an "understudy start" still holds after its deletion from this path, or nil.
// Only Linux has /proc/ID/fd. A process that cannot be examined is not a candidate.
func openDeletedLock(path string) *os.File {
	path, _ = filepath.Abs(path) // "" matches nothing
	want := resolved(path) + " (deleted)"
	mounts, _ := os.Readlink("/proc/self/ns/mnt")
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); target != want {
			continue
		}
		process := filepath.Dir(filepath.Dir(descriptor))
		its, _ := os.Readlink(process + "/ns/mnt") // in a container, the same path is another directory
		line, _ := os.ReadFile(process + "/cmdline")
		holder, _ := lockHolder(descriptor)
		if its != mounts || !slices.Contains(strings.Split(string(line), "\x00"), "start") || process != fmt.Sprint("/proc/", holder) {
			continue
		}
		if file, err := os.Open(descriptor); err == nil {
			return file
		}
	}
	return nil
}

// resolved follows the symbolic links in the part of a path that exists.
func resolved(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}

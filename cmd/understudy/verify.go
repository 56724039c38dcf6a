package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/verify"
)

// The exit statuses of verify other than 0.
const (
	statusViolated exitStatus = 1
	statusNotRun   exitStatus = 2
)

// The phases of verify: all of it, or a part. The parts pass the history on in a file.
const (
	phaseAll   = "all"
	phaseWrite = "write"
	phaseCheck = "check"
)

// checkBound limits the total time of the search for linearizations.
const checkBound = 60 * time.Second

func verifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check a running cluster with concurrent clients",
		Long: `Runs concurrent clients against a cluster of understudy's or Apache's servers, records every request and response, and
checks them. Servers may be killed while it runs. The exit status is 0 if no violation was found, 1 if one was found,
and 2 if there is no verdict. docs/verify.md says what is checked.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := runGroup(cmd, args); err != nil {
				return couldNotRun(cmd, err)
			}
			return nil
		},
	}
	cmd.AddCommand(verifyZooKeeperCommand(), verifyKafkaCommand())
	return cmd
}

// judged runs work that ends with a report. The first signal stops the clients; the history up to
// then is checked. If work fails, the exit status is 2.
func judged(cmd *cobra.Command, work func(ctx context.Context) error) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), tools.StopSignals()...)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the program
	err := work(ctx)
	if _, done := err.(exitStatus); err == nil || done { //nolint:errorlint // an exitStatus is never wrapped
		return err
	}
	fmt.Fprintln(os.Stderr, "understudy: verify:", oneLine(err))
	return statusNotRun
}

// couldNotRun reports a mistake on the command line and returns exit status 2.
func couldNotRun(cmd *cobra.Command, err error) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", strings.Replace(cmd.CommandPath(), " ", ": ", 1), oneLine(err))
	return statusNotRun
}

// oneTarget is cobra.ExactArgs(1) with verify's exit status.
func oneTarget(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return couldNotRun(cmd, fmt.Errorf("give the servers as one argument, host:port,host:port; got %d", len(args)))
	}
	return nil
}

// verdict prints a report, keeps the history if it is needed, and returns the exit status.
type verdict struct {
	output string // text or json
	dir    string // where a history that shows a violation goes
}

func (v *verdict) register(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&v.output, "output", "o", "text", "text or json")
	cmd.Flags().StringVar(&v.dir, "out", ".", "the directory for the history, which is kept if it shows a violation")
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return couldNotRun(cmd, explainFlagError(cmd, err)) })
}

func (v *verdict) check() error {
	if v.output != "text" && v.output != "json" {
		return fmt.Errorf("-o %s: give text or json", v.output)
	}
	if info, err := os.Stat(v.dir); err != nil || !info.IsDir() {
		return fmt.Errorf("--out %s: it is not a directory", v.dir)
	}
	return nil
}

// say returns a function that prints progress on stderr.
func (v *verdict) say() func(format string, args ...any) {
	began := time.Now()
	return func(format string, args ...any) {
		fmt.Fprintf(os.Stderr, "%7.2fs  %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
	}
}

// give prints the verdict. kept is the file that already holds the history. If there is none and a
// violation was found, write creates one.
func (v *verdict) give(report *verify.Report, kind, kept string, write func(path string) error) error {
	if !report.Clean() && kept == "" {
		kept = filepath.Join(v.dir, fmt.Sprintf("verify-%s-%s.jsonl", kind, time.Now().UTC().Format("20060102T150405.000")))
		if err := write(kept); err != nil {
			return err
		}
	}
	if err := v.print(os.Stdout, report, kept); err != nil {
		return err
	}
	switch {
	case !report.Clean():
		return statusViolated
	case len(report.Undecided) > 0:
		return statusNotRun
	}
	return nil
}

func (v *verdict) print(w io.Writer, report *verify.Report, kept string) error {
	if v.output == "json" {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		return encoder.Encode(struct {
			*verify.Report
			History string `json:"history,omitempty"`
		}{report, kept})
	}
	report.Print(w)
	if kept != "" {
		fmt.Fprintf(w, "the history is in %s\n", kept)
	}
	return nil
}

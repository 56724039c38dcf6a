package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"understudy"
)

// startServers starts a cluster in this process, until the test ends.
func startServers(t *testing.T, config understudy.Config) *understudy.Cluster {
	t.Helper()
	config.Data = t.TempDir()
	servers, err := understudy.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := servers.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return servers
}

// execute runs a command line, and returns its stdout.
func execute(t *testing.T, args ...string) (string, error) {
	var out strings.Builder
	root := command()
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(io.Discard)
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

// TestWrongWords mistypes the commands below every command. None may report success.
func TestWrongWords(t *testing.T) {
	lines := []string{"help nosuch", "help topic nosuch", "topic crate orders --partitions 3"}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		if cmd.HasSubCommands() {
			lines = append(lines, strings.TrimPrefix(cmd.CommandPath()+" nosuch", "understudy "))
		}
		for _, below := range cmd.Commands() {
			visit(below)
		}
	}
	visit(command())
	if len(lines) < 9 {
		t.Fatalf("found only %q", lines)
	}
	for _, line := range lines {
		_, err := execute(t, strings.Fields(line)...)
		if strings.HasPrefix(line, "verify") && errors.Is(err, statusNotRun) {
			continue
		}
		if err == nil || !strings.Contains(err.Error(), "unknown command") {
			t.Errorf("understudy %s: %v", line, err)
		}
	}
}

// TestHelpHasAllCommands requires a heading for each command.
func TestHelpHasAllCommands(t *testing.T) {
	for _, cmd := range command().Commands() {
		if cmd.GroupID == "" && !cmd.Hidden {
			t.Errorf("%s belongs to no group", cmd.Name())
		}
	}
}

func TestFlagsThatAreRefusedBeforeAnyWork(t *testing.T) {
	for want, args := range map[string][]string{
		"--kills -1":       {"demo", "--input", "", "--kills", "1", "--kills", "-1"},
		"--input: open":    {"demo", "--input", "no-such-file"},
		`"-c, --cluster" `: {"explain", "--last", "-c", ""},
	} {
		if _, err := execute(t, args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", args, err)
		}
	}
}

func TestVersionAsACommand(t *testing.T) {
	want, _ := execute(t, "--version")
	if got, err := execute(t, "version"); err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func TestZooKeepersPortInThePlaceOfABrokers(t *testing.T) {
	_, err := execute(t, "cluster", "--cluster", startServers(t, understudy.Config{}).ZooKeeper())
	if err == nil || !strings.Contains(err.Error(), "ZooKeeper") {
		t.Error(err)
	}
}

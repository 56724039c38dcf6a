package zookeeper

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/coordination/member"
	"understudy/internal/process/config"
	convert "understudy/internal/process/server"
)

// server starts a coordinator of one member and returns its client address.
func server(t *testing.T) string {
	t.Helper()
	if addr := os.Getenv("UNDERSTUDY_ZOOKEEPER"); addr != "" {
		return addr
	}
	return coordinatorWith(t, map[string]string{
		"clientPort": "0", "clientPortAddress": "127.0.0.1", "maxClientCnxns": "0", "4lw.commands.whitelist": "*", "znode.container.checkIntervalMs": "1000",
		"extendedTypesEnabled": "true",
	})
}

// coordinatorWith starts a coordinator in this process with a zoo.cfg.
func coordinatorWith(t *testing.T, zooCfg map[string]string) (addr string) {
	t.Helper()
	zooCfg["dataDir"] = t.TempDir()
	settings, _, err := config.ParseZoo(zooCfg, true)
	if err != nil {
		t.Fatal(err)
	}
	c, err := member.Start(t.Context(), convert.Member(settings, slog.New(slog.NewTextHandler(t.Output(), nil))))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), harness.MaxWait)
		defer cancel()
		if err := c.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	return c.Addr()
}

// report runs a program that prints "ok NAME" or "FAIL NAME" with reasons below, and makes each a
// subtest. The last line must be "done": a program that ends early has failed.
func report(t *testing.T, command *exec.Cmd) {
	t.Helper()
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	text := strings.TrimSpace(string(output))
	if err != nil || !strings.HasSuffix(text, "done") {
		t.Errorf("%v: %v\n%s\n%s", command.Args[0], err, text, stderr.String())
	}
	var failed, reasons string
	flush := func() {
		if failed != "" {
			t.Run(failed, func(t *testing.T) { t.Error(reasons) })
		}
		failed, reasons = "", ""
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if name, ok := strings.CutPrefix(line, "ok "); ok {
			flush()
			t.Run(name, func(*testing.T) {})
		} else if name, ok := strings.CutPrefix(line, "FAIL "); ok {
			flush()
			failed = name
		} else if failed != "" && line != "done" {
			reasons += line + "\n"
		}
	}
	flush()
}

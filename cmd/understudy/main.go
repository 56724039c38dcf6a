// Command understudy is Apache Kafka and Apache ZooKeeper in one program: see README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"understudy/internal/platform/release"
	"understudy/internal/tools/cli"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/fleet"
)

func main() {
	release.Version = version()
	root := command()
	root.Annotations = map[string]string{cli.ProgramAnnotation: os.Args[0]}
	if tool := tools.Find(os.Args[0]); tool != nil {
		root.SetArgs(append([]string{"tool", tool.Name}, os.Args[1:]...))
	}
	stop, err := profile()
	if err == nil {
		err = errors.Join(root.ExecuteContext(context.Background()), stop())
	}
	serverLog.await(5 * time.Second)
	if err != nil {
		var done exitStatus
		if errors.As(err, &done) {
			os.Exit(int(done))
		}
		if errors.Is(err, context.Canceled) { // only a signal cancels a command
			err = errors.New(strings.ReplaceAll(err.Error(), context.Canceled.Error(), "interrupted"))
		}
		fmt.Fprint(os.Stderr, cli.Highlight(os.Stderr, "understudy: "), oneLine(err), "\n")
		os.Exit(1)
	}
}

type exitStatus = tools.ExitStatus

// ready prints the one line on stdout that reports that a server is serving. It also tells systemd.
func ready(format string, args ...any) {
	status := fmt.Sprintf(format, args...)
	fmt.Printf("%s %s\n", fleet.ReadyPrefix, status)
	reportStarted(status)
}

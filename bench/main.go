// Command bench measures understudy and prints the tables behind docs/performance.md:
//
//	go run ./bench --help
//	go run ./bench failover --peer --count 10
//
// Every table names the machine and the durability settings. Servers are processes on loopback;
// most clients are franz-go.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	root := &cobra.Command{Use: "bench", Short: "Measure understudy", SilenceUsage: true}
	root.AddCommand(failoverCommand(), startCommand(), produceCommand(), consumeCommand(), tailCommand(), flushCommand(),
		coordinatorCommand(), partitionsCommand(), transactionsCommand(), groupsCommand(), floorCommand(), consoleCommand(),
		tierCommand(), standbyCommand(), everydayCommand(), relayCommand(), largeCommand(), fixturesCommand(), scaleCommand(),
		schemasCommand())
	if err := root.ExecuteContext(ctx); err != nil {
		os.Exit(1)
	}
}

func moduleVersion(path string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "?"
	}
	for _, dependency := range info.Deps {
		if dependency.Path == path {
			return dependency.Version
		}
	}
	return "?"
}

// quantiles summarise durations. The median is the smallest value that at least half of them do not
// exceed; p99 and p999 are the same for 99 % and 99.9 %.
type quantiles struct{ minimum, median, p99, p999, maximum time.Duration }

func summarise(values []time.Duration) quantiles {
	if len(values) == 0 {
		return quantiles{}
	}
	sorted := slices.Sorted(slices.Values(values))
	at := func(share float64) time.Duration {
		index := int(share*float64(len(sorted))+0.999999) - 1
		return sorted[min(max(index, 0), len(sorted)-1)]
	}
	return quantiles{sorted[0], at(0.5), at(0.99), at(0.999), sorted[len(sorted)-1]}
}

func ms(d time.Duration) string { return fmt.Sprintf("%.1f", float64(d)/float64(time.Millisecond)) }

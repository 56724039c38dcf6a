// Command bench measures understudy and prints the tables behind docs/performance.md:
//
//	go run ./bench failover [--peer] [--count 100] [--only leader,controller,…] [--cast …]
//	go run ./bench start    [--peer] [--count 20]
//	go run ./bench tools    [--peer] [--count 50]
//	go run ./bench produce  [--peer] [--size 1024,100] [--codec none,lz4] [--replicas 1,3] [--client …]
//	go run ./bench consume  [--peer] …
//	go run ./bench tail     [--peer] [--consumers 200] [--pace 100]
//	go run ./bench disk     [--peer] [--cgroup DIR] [--volume 5120] [--during 5m]
//	go run ./bench coordinator [--peer] [--members 1,3] [--sessions 1,64] [--only operations,sessions,znodes]
//	go run ./bench partitions  [--peer] [--count 10000] [--brokers 3] [--replicas 3]
//	go run ./bench transactions [--peer] [--size 1,100,10000] [--brokers 3]
//	go run ./bench compaction  [--peer] [--size 1024,100] [--volume 1024]
//	go run ./bench groups      [--peer] [--members 1000] [--idle 10000]
//	go run ./bench console     [--topics 10000] [--groups 2000]
//	go run ./bench hostile     [--connections 4000] [--only slow,login,…]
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
	root.AddCommand(failoverCommand(), startCommand(), toolsCommand(), produceCommand(), consumeCommand(), tailCommand(), diskCommand(),
		coordinatorCommand(), partitionsCommand(), transactionsCommand(), compactionCommand(), groupsCommand(), takeoverCommand(),
		hostileCommand(), floorCommand(), attackCommand(), consoleCommand())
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

package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/checks/foreign"
)

func toolsCommand() *cobra.Command {
	var options runOptions
	count, peerCount := 50, 5
	cmd := benchmark("tools", "Measure how long a call of a command-line tool takes", &options, func(ctx context.Context, r *run) error { return measureTools(ctx, r, count, peerCount) })
	cmd.Flags().IntVar(&count, "count", count, "how many calls of each tool")
	cmd.Flags().BoolVar(&options.peer, "peer", false, "measure Apache's tools, too (needs java and mvn)")
	cmd.Flags().IntVar(&peerCount, "peer-count", peerCount, "how many calls of each of Apache's tools")
	return cmd
}

// measureTools calls tools with a broker and an ensemble of understudy.
func measureTools(ctx context.Context, r *run, count, peerCount int) error {
	f, err := startFleet(ctx, fleetOptions(filepath.Join(r.dir, "servers"), r.programs[0], 1, 1))
	if err != nil {
		return err
	}
	defer f.KillAll()
	brokers, ensemble := f.Brokers[0].Addr, f.ZooKeeperConnect()
	fmt.Printf("from the start of the process to its end, with a running broker; times in ms\n\n")
	fmt.Printf("%-40s %8s %8s %8s %8s %12s\n", "", "min", "median", "p99", "max", "median CPU")
	for _, tool := range []struct {
		name, class string
		set         foreign.Set
		args        []string
	}{
		{"kafka-topics", "org.apache.kafka.tools.TopicCommand", foreign.Kafka39, []string{"--bootstrap-server", brokers, "--list"}},
		{"kafka-consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", foreign.Kafka39, []string{"--bootstrap-server", brokers, "--list"}},
		{"zkCli", "org.apache.zookeeper.ZooKeeperMain", foreign.ZooKeeper39, []string{"-server", ensemble, "ls", "/"}},
	} {
		if err := timeCalls(ctx, tool.name, count, slices.Concat([]string{r.binary, "tool", tool.name}, tool.args)); err != nil {
			return err
		}
		if r.peer() == nil {
			continue
		}
		jars, err := foreign.Jars(tool.set) // fetched by openRun
		if err != nil {
			return err
		}
		original := []string{"java", "-Xmx256m", "-cp", filepath.Join(jars, "libs", "*"), tool.class}
		if err := timeCalls(ctx, "Apache's "+tool.name, peerCount, slices.Concat(original, tool.args)); err != nil {
			return err
		}
	}
	return nil
}

func timeCalls(ctx context.Context, name string, count int, command []string) error {
	var times, busy []time.Duration
	for range count {
		began := time.Now()
		call := exec.CommandContext(ctx, command[0], command[1:]...)
		if output, err := call.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", name, err, output)
		}
		times = append(times, time.Since(began))
		busy = append(busy, call.ProcessState.UserTime()+call.ProcessState.SystemTime())
	}
	q := summarise(times)
	fmt.Printf("%-40s %8s %8s %8s %8s %12s\n", name, ms(q.minimum), ms(q.median), ms(q.p99), ms(q.maximum), ms(summarise(busy).median))
	return nil
}

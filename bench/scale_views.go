package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/fleet"
)

// scaleViews are what an operator looks at, before and after failures.
type scaleViews struct {
	*scaleCluster
	binary string
}

func (v scaleViews) all() []scaleRow {
	rows := []scaleRow{
		v.briefMetrics(), v.page("/metrics", 0),
		v.command("doctor"), v.command("cluster", "balance", "--dry-run"),
		{name: "GET /, until it has examined the brokers", onlyOurs: true, do: v.awaitConsole},
	}
	for _, path := range []string{"/", "/topics", "/topics/" + scaleTopic(0), "/groups", "/group?id=" + scaleGroup(0), "/brokers", "/brokers/4", "/elections"} {
		rows = append(rows, v.page(path, 0))
	}
	return rows
}

func (v scaleViews) briefMetrics() scaleRow { return v.page("/metrics?detail=low", seldom) }

func (v scaleViews) failures() []scaleRow {
	event := func(name string, do func(context.Context) error) scaleRow {
		return scaleRow{name: name, do: func(ctx context.Context, _ int) (string, error) { return "", do(ctx) }}
	}
	explain := func(words ...string) scaleRow {
		row := v.command(append([]string{"explain"}, words...)...)
		row.onlyOurs = true
		return row
	}
	var before int64
	takeover := event("kill -9 of the controller, until a write", func(ctx context.Context) error {
		before = v.others.announced.Load()
		return v.kill(ctx, v.Brokers[0])
	})
	takeover.rest = func(ctx context.Context) error { return v.awaitAnnouncement(ctx, before) }
	brokers, gone := int(v.size), v.standIns[len(v.standIns)-1]
	return []scaleRow{
		event("kill -9 of a broker, until a write", func(ctx context.Context) error { return v.kill(ctx, v.Brokers[2]) }),
		event("it starts, until it is in sync", func(ctx context.Context) error {
			if err := v.Brokers[2].Start(ctx); err != nil {
				return err
			}
			return v.awaitView(ctx, "the broker is not in sync", func(view *kmsg.MetadataResponse) bool {
				return !slices.ContainsFunc(view.Topics[0].Partitions, func(p partitionState) bool { return len(p.ISR) < realBrokers })
			})
		}),
		takeover,
		event("a stand-in leaves, until its partitions have leaders", func(ctx context.Context) error {
			if err := v.ensemble.Do(ctx, zkclient.Delete(registry.BrokerPath(cluster.BrokerID(gone.id)), zkclient.AnyVersion)).Err; err != nil {
				return err
			}
			var topics []string
			for _, topic := range gone.replicas {
				topics = append(topics, topic.Topic)
			}
			if err := v.awaitBrokers(ctx, brokers-2); err != nil {
				return err
			}
			return v.await(ctx, topics, func(p *partitionState) bool { return p.Leader != gone.id })
		}),
		explain("--last"), explain(gone.replicas[0].Topic), v.command("doctor"),
		event("the stand-in returns", func(ctx context.Context) error {
			return errors.Join(v.register(ctx, gone), v.awaitBrokers(ctx, brokers-1))
		}),
	}
}

// kill returns when the partition of realTopic that the broker has led takes a write.
func (c *scaleCluster) kill(ctx context.Context, node *fleet.Node) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	node.Kill()
	return c.write(ctx, []topicPartition{{Topic: realTopic, Partition: int32(node.ID - 1)}})
}

// awaitAnnouncement returns when the stand-ins have got about the bytes of all partitions.
func (c *scaleCluster) awaitAnnouncement(ctx context.Context, before int64) error {
	const partitionBytes = 48 // at least, with three replicas
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return persist(ctx, func() error {
		if c.others.announced.Load()-before < int64(len(c.standIns)*c.size.topics())*topicPartitions*partitionBytes {
			return errors.New("the new controller has not announced all partitions")
		}
		return nil
	})
}

// command runs understudy. The remark quotes a line that says that the answer is incomplete, or the first one of explain.
func (v scaleViews) command(words ...string) scaleRow {
	return scaleRow{name: "understudy " + strings.Join(words, " "), do: func(ctx context.Context, _ int) (string, error) {
		command := exec.CommandContext(ctx, v.binary, append(words, "--cluster", v.others.anyReal().Addr)...)
		output, err := command.CombinedOutput()
		if hasFindings := words[0] == "doctor" && command.ProcessState.ExitCode() == 1; err != nil && !hasFindings {
			return "", fmt.Errorf("%w: %s", err, output[max(0, len(output)-1000):])
		}
		remark := fmt.Sprintf("the command: %.1f s of CPU", (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds())
		for line := range strings.Lines(string(output)) {
			if strings.Contains(line, "incomplete") || strings.Contains(line, "unknown") || strings.Contains(line, "not known") {
				return remark + "; " + strings.TrimSpace(line[:min(len(line), 200)]), nil
			}
		}
		if words[0] == "explain" {
			first, _, _ := strings.Cut(string(output), "\n")
			remark += "; " + first[:min(len(first), 200)]
		}
		return remark, nil
	}}
}

func (v scaleViews) page(path string, times int) scaleRow {
	return scaleRow{name: "GET " + path, times: times, onlyOurs: true, do: func(ctx context.Context, _ int) (string, error) {
		size, err := copyPage(ctx, io.Discard, v.console+path)
		return rounded(float64(size)/1e3) + " kB", err
	}}
}

// awaitConsole opens the console for the first time, and reads its overview every second, as a browser does.
func (v scaleViews) awaitConsole(ctx context.Context, _ int) (remark string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for began := time.Now(); ; {
		var page strings.Builder
		_, err := copyPage(ctx, &page, v.console)
		if remark == "" && err == nil {
			remark = fmt.Sprintf("the first page: %.1f s", time.Since(began).Seconds())
		}
		if err == nil && !strings.Contains(page.String(), "have not been examined") {
			return remark, nil
		}
		if ended := fleet.Sleep(ctx, time.Second); ended != nil {
			return "", errors.Join(ended, err)
		}
	}
}

package kafka

import (
	"bytes"
	"context"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// restarting runs a program again whenever it ends, as an orchestrator does.
type restarting struct {
	ended sync.WaitGroup
	mu    sync.Mutex
	now   *exec.Cmd
}

func keepRunning(ctx context.Context, t *testing.T, command func(context.Context) *exec.Cmd) *restarting {
	r := &restarting{}
	r.ended.Go(func() {
		for ctx.Err() == nil {
			var output bytes.Buffer
			next := command(ctx)
			next.Stdout, next.Stderr = &output, &output
			r.mu.Lock()
			err := next.Start()
			r.now = next
			r.mu.Unlock()
			if err == nil {
				err = next.Wait()
			}
			t.Logf("the program ended: %v %s", err, harness.Clip(output.String()))
		}
	})
	return r
}

func (r *restarting) kill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.now != nil && r.now.Process != nil {
		_ = r.now.Process.Kill() // it may have ended by itself
	}
}

// TestExactlyOnce copies numbers in transactions with the clients of other projects, while the
// client, a broker and a member are killed. Each number must arrive once.
func TestExactlyOnce(t *testing.T) {
	longtest.Require(t)
	python := foreign.Python(t, confluentKafka)
	classes := foreign.CompileJava(t, foreign.Kafka39, "testdata/CopyNumbers.java")
	t.Setenv("CLASSPATH", classes)
	java := func(set foreign.Set) func(context.Context, ...string) *exec.Cmd {
		return func(ctx context.Context, args ...string) *exec.Cmd {
			return foreign.Java(ctx, t, set, "CopyNumbers", args...)
		}
	}
	cluster := harness.StartFleet(t, fleet.Options{Binary: program})
	for name, command := range map[string]func(ctx context.Context, args ...string) *exec.Cmd{
		"librdkafka": func(ctx context.Context, args ...string) *exec.Cmd {
			return exec.CommandContext(ctx, python, append([]string{filepath.Join("testdata", "copy_numbers.py")}, args...)...)
		},
		"Java-3.9": java(foreign.Kafka39),
		"Java-4":   java(foreign.Kafka4), // each transaction has its own epoch
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(harness.Limited(t))
			copying := trial.ExactlyOnce{Bootstrap: cluster.Bootstrap(), ID: name, In: topicName(t) + "-in", Out: topicName(t) + "-out", Total: 4000}
			client := harness.Client(t, kgo.SeedBrokers(copying.Bootstrap...))
			defer client.Close()
			harness.CreateTopics(t, kadm.NewClient(client), 3, 3, nil, copying.In, copying.Out)
			running := keepRunning(ctx, t, func(ctx context.Context) *exec.Cmd {
				return command(ctx, copying.Bootstrap[0]+","+copying.Bootstrap[1], copying.ID, copying.In, copying.Out)
			})
			defer func() {
				cancel()
				running.ended.Wait()
			}()
			kills := []func(){running.kill}
			for _, node := range []*fleet.Node{cluster.Brokers[0], cluster.Members[0], cluster.Brokers[1], cluster.Brokers[2]} {
				kills = append(kills, func() {
					node.Kill()
					harness.Start(t, node)
				})
			}
			if err := copying.Check(ctx, kills...); err != nil {
				t.Fatal(err)
			}
		})
	}
}

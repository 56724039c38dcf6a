package seam

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

const moveThrottle = "replica.alter.log.dirs.io.max.bytes.per.second"

// addDisk gives a broker that does not run a second log directory, and returns both.
func addDisk(t *testing.T, node *fleet.Node) (first, second string) {
	t.Helper()
	first, second = node.DataDir(), filepath.Join(node.Dir(), "more")
	if err := node.Set("log.dirs", first+","+second); err != nil {
		t.Fatal(err)
	}
	return first, second
}

// replicasIn counts the logs of some topics in a broker's directory, and the bytes of their futures.
func replicasIn(t *testing.T, admin *kadm.Client, broker int32, dir string, topics ...string) (logs int, copied int64) {
	t.Helper()
	dirs, _ := admin.DescribeBrokerLogDirs(harness.Limited(t), broker, nil) // the caller asks again
	for _, name := range topics {
		for _, p := range dirs[dir].Topics[name] {
			if p.IsFuture {
				copied += p.Size
			} else {
				logs++
			}
		}
	}
	return logs, copied
}

// Each kind of broker finishes the moves that the other has begun, after kill -9 and after a clean stop.
func TestHalfDoneMovesPassBetween(t *testing.T) {
	a := &archive{stage: setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours},
		properties: map[string]string{"log.cleaner.enable": "false", "replica.fetch.max.bytes": "2000"}}), producerID: -1}
	a.node = a.Brokers[0]
	from, to := addDisk(t, a.node)
	a.restart(t, a.node)
	a.reconnect(t)
	a.createTopics(t)
	a.awaitLeaders(t, archiveTopics...)
	throttle := func(rate string) {
		t.Helper()
		if answers, err := a.admin.AlterBrokerConfigs(harness.Limited(t), []kadm.AlterConfig{{Name: moveThrottle, Value: &rate}}, 1); err != nil || answers[0].Err != nil {
			t.Fatal(answers, err)
		}
		harness.Until(t, "the throttle", func() error {
			settings, _ := a.admin.DescribeBrokerConfigs(harness.Limited(t), 1)
			for _, setting := range settings[0].Configs {
				if setting.Key == moveThrottle && setting.MaybeValue() == rate {
					return nil
				}
			}
			return errors.New("it is not in effect")
		})
	}
	changes := []struct {
		to   kind
		kill bool
	}{{apache, true}, {ours, true}, {apache, false}, {ours, false}}
	for _, change := range changes {
		a.write(t)
		a.transact(t)
		before := a.fingerprint(t)
		topics, err := a.admin.ListTopics(harness.Limited(t), archiveTopics...)
		if err != nil {
			t.Fatal(err)
		}
		throttle("4000")
		if _, err := a.admin.AlterBrokerReplicaLogDirs(harness.Limited(t), 1, kadm.AlterReplicaLogDirsReq{to: topics.TopicsSet()}); err != nil {
			t.Fatal(err)
		}
		harness.Until(t, "a half-done move", func() error {
			if _, copied := replicasIn(t, a.admin, 1, to, archiveTopics...); copied < 6000 {
				return fmt.Errorf("%d bytes are copied", copied)
			}
			return nil
		})
		a.end(t, change.kill)
		segments, _ := filepath.Glob(filepath.Join(to, "*-future", "*.log*"))
		if len(segments) == 0 {
			t.Fatal("no move is half done")
		}
		a.continueWith(t, change.to, archiveTopics...)
		throttle("1000000000")
		harness.Until(t, "the end of the moves", func() error {
			left, _ := replicasIn(t, a.admin, 1, from, archiveTopics...)
			if moved, _ := replicasIn(t, a.admin, 1, to, archiveTopics...); left > 0 || moved == 0 {
				return fmt.Errorf("%d logs are left", left)
			}
			return nil
		})
		if difference := differing(before, a.fingerprint(t)); difference != "" {
			t.Fatalf("%+v: not the same as before:\n%s", change, difference)
		}
		a.checkSequences(t)
		t.Logf("%+v: %d files of futures were taken over, and %d facts are the same", change, len(segments), len(before))
		from, to = to, from
	}
}

// The recipe of the manual, under load, with Apache's tool and then with ours. Both print the same.
func TestReassignmentWithLogDirs(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, ours}})
	first, second := addDisk(t, s.broker(1))
	s.open(t, 1)
	s.begin(t, 1)
	var printed []string
	for _, dir := range []string{second, first} {
		var entries []string
		for number := range partitions {
			entries = append(entries, fmt.Sprintf(`{"topic":%q,"partition":%d,"replicas":[1,2],"log_dirs":[%q,"any"]}`, topic, number, dir))
		}
		plan := harness.WriteFile(t, t.TempDir(), "plan.json", `{"version":1,"partitions":[`+strings.Join(entries, ",")+`]}`)
		tool := func(args ...string) string {
			args = append(args, "--bootstrap-server", s.broker(2).Addr, "--reassignment-json-file", plan)
			if dir == second {
				return harness.Output(t, foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, "kafka-reassign-partitions", args...))
			}
			return harness.Output(t, exec.CommandContext(harness.Limited(t), program, append([]string{"tool", "kafka-reassign-partitions"}, args...)...))
		}
		_, text, _ := strings.Cut(tool("--execute", "--replica-alter-log-dirs-throttle", "1000000"), "rollback")
		harness.Until(t, "the end of the moves", func() error {
			if logs, _ := replicasIn(t, s.Load.Admin(), 1, dir, topic); logs < partitions {
				return fmt.Errorf("%d logs have moved", logs)
			}
			return nil
		})
		printed = append(printed, strings.ReplaceAll(text+tool("--verify"), dir, "DIR"))
	}
	if printed[0] != printed[1] || !strings.Contains(printed[0], "replica seam-11-1 completed successfully") {
		t.Errorf("Apache's tool:\n%s\nours:\n%s", printed[0], printed[1])
	}
	s.finish(t)
}

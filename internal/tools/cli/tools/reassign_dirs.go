package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// replica is a partition on one broker.
type replica struct {
	cluster.TopicPartition
	broker int32
}

func (r replica) String() string { return fmt.Sprintf("%s-%d", r.TopicPartition, r.broker) }

// logDirs has the log directories that a reassignment names.
type logDirs map[replica]string

func (d logDirs) sorted() []replica {
	return slices.SortedFunc(maps.Keys(d), func(a, b replica) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), a.Compare(b.TopicPartition))
	})
}

func (d logDirs) brokers() (ids []int32) {
	for _, r := range d.sorted() {
		ids = append(ids, r.broker)
	}
	return slices.Compact(ids)
}

func (d logDirs) limit(ctx context.Context, client *admin.Client, rate int64) error {
	for _, id := range d.brokers() {
		if err := admin.LimitDirectoryMoves(ctx, client, id, rate); err != nil {
			return err
		}
	}
	return nil
}

// start begins the moves. A replica that a reassignment adds may not exist yet, so it asks until the timeout.
func (d logDirs) start(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	deadline := time.Now().Add(time.Duration(min(args.number("timeout", 10_000), 1<<40)) * time.Millisecond)
	for pending := maps.Clone(d); ; {
		if err := pending.ask(ctx, terminal, client); err != nil || len(pending) == 0 {
			return err
		}
		if !time.Now().Before(deadline) {
			fmt.Fprintf(terminal.Out, "Timed out before log directory move%s could be started for: %s\n",
				admin.Plural(len(pending)), admin.Join(pending.sorted(), ","))
			return ExitStatus(1)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// ask asks each broker once, and takes out the moves that have begun.
func (d logDirs) ask(ctx context.Context, terminal Terminal, client *admin.Client) error {
	for _, id := range d.brokers() {
		own := slices.DeleteFunc(d.sorted(), func(r replica) bool { return r.broker != id })
		var request kadm.AlterReplicaLogDirsReq
		for _, r := range own {
			request.Add(d[r], kadm.TopicsSet{r.Topic: {r.Partition: {}}})
		}
		answers, err := client.AlterBrokerReplicaLogDirs(ctx, id, request)
		if err != nil {
			return fmt.Errorf("Failed to alter dirs on broker %d: %w", id, err)
		}
		for _, r := range own {
			switch answer, answered := answers[r.Topic][r.Partition]; {
			case !answered || errors.Is(answer.Err, kerr.ReplicaNotAvailable):
			case answer.Err != nil:
				return fmt.Errorf("Failed to alter dir for %s: %w", r, answer.Err)
			default:
				fmt.Fprintf(terminal.Out, "Successfully started moving log directory to %s for replica %s with broker %d \n", d[r], r.TopicPartition, id)
				delete(d, r)
			}
		}
	}
	return nil
}

// locate returns where the replicas are, and where those are going that move.
func (d logDirs) locate(ctx context.Context, client *admin.Client) (current, future logDirs, err error) {
	current, future = logDirs{}, logDirs{}
	for _, id := range d.brokers() {
		dirs, err := client.DescribeBrokerLogDirs(ctx, id, nil)
		if err != nil {
			return nil, nil, err
		}
		dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
			r := replica{cluster.TopicPartition{Topic: p.Topic, Partition: p.Partition}, id}
			if _, named := d[r]; named && p.IsFuture {
				future[r] = p.Dir
			} else if named {
				current[r] = p.Dir
			}
		})
	}
	return current, future, nil
}

// verify prints the state of each move, and reports whether one of them continues.
func (d logDirs) verify(ctx context.Context, terminal Terminal, client *admin.Client) (active bool, err error) {
	current, future, err := d.locate(ctx, client)
	if err != nil {
		return false, err
	}
	var lines []string
	for _, r := range d.sorted() {
		line := fmt.Sprintf("Partition %s on broker %d ", r.TopicPartition, r.broker)
		switch {
		case current[r] == "":
			line = fmt.Sprintf("Partition %s is not found in any live log dir on broker %d. There is likely an offline log directory on the broker.",
				r.TopicPartition, r.broker)
		case future[r] == d[r]:
			line = fmt.Sprintf("Reassignment of replica %s is still in progress.", r)
		case future[r] != "":
			line += fmt.Sprintf("is being moved to log dir %s instead of %s.", future[r], d[r])
		case current[r] == d[r]:
			line = fmt.Sprintf("Reassignment of replica %s completed successfully.", r)
		default:
			line += fmt.Sprintf("is not being moved from log dir %s to %s.", current[r], d[r])
		}
		lines = append(lines, line)
	}
	fmt.Fprintln(terminal.Out, strings.Join(lines, "\n"))
	return len(future) > 0 || len(current) < len(d), nil
}

// cancel ends the moves by asking for the directories that the replicas are in.
func (d logDirs) cancel(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	current, future, err := d.locate(ctx, client)
	if err != nil {
		return err
	}
	maps.DeleteFunc(current, func(r replica, _ string) bool { return future[r] == "" })
	if len(current) == 0 {
		fmt.Fprint(terminal.Out, "None of the specified partition moves are active.") // without an end of line, as in Kafka
	}
	return current.start(ctx, terminal, args, client)
}

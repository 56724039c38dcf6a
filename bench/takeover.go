package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/fleet"
)

type takeoverOptions struct {
	runOptions
	commits []int
}

// The groups have takeoverKeys offsets together, and commit them again and again.
const (
	takeoverGroups     = 100
	takeoverPartitions = 100
	takeoverKeys       = takeoverGroups * takeoverPartitions
)

func takeoverCommand() *cobra.Command {
	var options takeoverOptions
	cmd := benchmark("takeover", "Measure how long consumer groups wait for their next coordinator", &options.runOptions, options.run)
	cmd.Flags().IntSliceVar(&options.commits, "commits", []int{takeoverKeys, 1_000_000}, "committed offsets, each number in a cluster of its own")
	options.register(cmd)
	return cmd
}

func (o *takeoverOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("2 brokers; %d groups commit offsets of %d partitions each, all to one partition of __consumer_offsets; from kill -9 of its leader to the first committed offset from the other broker\n\n",
		takeoverGroups, takeoverPartitions)
	fmt.Printf("%-28s %10s %14s\n", "", "commits", "without, ms")
	return r.each("takeover", func(dir string, program *fleet.Program) error {
		name, _, _ := strings.Cut(program.Name, ",")
		for _, commits := range o.commits {
			took, err := takeoverOn(ctx, filepath.Join(dir, fmt.Sprint(commits)), program, commits)
			if err != nil {
				return err
			}
			fmt.Printf("%-28s %10d %14s\n", name, commits, ms(took))
		}
		return nil
	})
}

func takeoverOn(ctx context.Context, dir string, program *fleet.Program, commits int) (time.Duration, error) {
	options := fleetOptions(dir, program, 1, 2)
	options.BrokerProperties["offsets.topic.num.partitions"] = "1"
	options.BrokerProperties["offsets.topic.replication.factor"] = "2"
	options.BrokerProperties["min.insync.replicas"] = "1"
	f, err := startFleet(ctx, options)
	if err != nil {
		return 0, err
	}
	defer f.KillAll()
	coordinator, err := prepareGroups(ctx, f, takeoverPartitions)
	if err != nil {
		return 0, err
	}
	other := f.Brokers[0]
	if other == coordinator {
		other = f.Brokers[1]
	}
	c, err := dialBroker(coordinator.Addr)
	if err != nil {
		return 0, err
	}
	defer c.conn.Close()
	if _, err := untilServed(func() error { return outsider(c, 0).commit(takeoverPartitions, 0) }); err != nil {
		return 0, err
	}
	for round := range int64(commits / takeoverKeys) {
		commit := func(c *brokerConnection, group int) error {
			return outsider(c, group).commit(takeoverPartitions, round)
		}
		if err := shareGroups(coordinator, takeoverGroups, commit); err != nil {
			return 0, err
		}
	}
	c, err = dialBroker(other.Addr)
	if err != nil {
		return 0, err
	}
	defer c.conn.Close()
	coordinator.Kill()
	var offset int64
	took, err := untilServed(func() (err error) {
		offset, err = outsider(c, 0).committed()
		return err
	})
	if err == nil && offset != int64(commits/takeoverKeys-1) {
		err = fmt.Errorf("the committed offset is %d", offset)
	}
	return took, err
}

// untilServed repeats a request while the broker is not ready for it.
func untilServed(request func() error) (took time.Duration, err error) {
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		err = request()
		if took = time.Since(began); err == nil || !kerr.IsRetriable(err) || took > 2*time.Minute {
			return took, err
		}
	}
}

// outsider commits offsets as a consumer that is no member of its group.
func outsider(c *brokerConnection, group int) *groupMember {
	return &groupMember{brokerConnection: c, group: fmt.Sprintf("group-%d", group), generation: -1}
}

// committed returns the offset of the first partition.
func (m *groupMember) committed() (int64, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.SetVersion(7)
	request.Group = m.group
	request.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: groupsTopic, Partitions: []int32{0}}}
	response := kmsg.NewPtrOffsetFetchResponse()
	if err := m.ask(request, response); err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return 0, err
	}
	partition := response.Topics[0].Partitions[0]
	return partition.Offset, kerr.ErrorForCode(partition.ErrorCode)
}

package main

import (
	"context"
	"fmt"
	"slices"

	"understudy/internal/tools/fleet"
)

// role is a column of the matrix: the role of the victim when the fault strikes.
type role struct {
	name string
	kind kind
	// find returns the servers that have the role now and how that was seen.
	find func(context.Context, *stage) ([]*fleet.Node, string, error)
}

// kind is the half of the program that a role or a fault belongs to.
type kind int

const (
	both kind = iota // as a role: all servers together that the fault can strike
	broker
	member
)

var roles = []*role{
	{"leader", broker, findLeader},
	{"follower", broker, findFollower},
	{"controller", broker, findController},
	{"raft-leader", member, findRaft("leader")},
	{"raft-follower", member, findRaft("follower")},
	{"group-coordinator", broker, findGroupCoordinator},
	{"all", both, nil}, // the fault's scope decides which
}

// stage.cast gives the roles to different brokers, but they can move. So each function asks the
// cluster which server has the role when the fault strikes.

func findLeader(ctx context.Context, s *stage) ([]*fleet.Node, string, error) {
	leaders, err := s.Load.Leaders(ctx)
	if err != nil {
		return nil, "", err
	}
	return s.broker(leaders[0], fmt.Sprintf("Metadata names broker %d as the leader of partition 0", leaders[0]))
}

func findFollower(ctx context.Context, s *stage) ([]*fleet.Node, string, error) {
	metadata, err := s.Load.Admin().Metadata(ctx, loadTopic)
	if err != nil {
		return nil, "", err
	}
	for _, node := range s.Brokers {
		id, leads, follows := int32(node.ID), 0, 0
		for _, partition := range metadata.Topics[loadTopic].Partitions {
			switch {
			case partition.Leader == id:
				leads++
			case slices.Contains(partition.ISR, id):
				follows++
			}
		}
		if leads == 0 && follows == loadPartitions {
			return []*fleet.Node{node}, fmt.Sprintf("Metadata has broker %d in sync with all %d partitions and leading none", id, follows), nil
		}
	}
	return nil, "", fmt.Errorf("no broker follows every partition and leads none")
}

func findController(ctx context.Context, s *stage) ([]*fleet.Node, string, error) {
	id, err := s.Load.Controller(ctx)
	if err != nil {
		return nil, "", err
	}
	return s.broker(id, fmt.Sprintf("Metadata names broker %d as the controller", id))
}

func findGroupCoordinator(ctx context.Context, s *stage) ([]*fleet.Node, string, error) {
	id, err := s.GroupCoordinator(ctx, s.Commits.Group)
	if err != nil {
		return nil, "", err
	}
	return s.broker(id, fmt.Sprintf("FindCoordinator names broker %d for both groups", id))
}

func findRaft(mode string) func(context.Context, *stage) ([]*fleet.Node, string, error) {
	return func(_ context.Context, s *stage) ([]*fleet.Node, string, error) {
		node, err := s.MemberIn(mode)
		if err != nil {
			return nil, "", err
		}
		return []*fleet.Node{node}, fmt.Sprintf("coordinator %d says “Mode: %s”", node.ID, mode), nil
	}
}

// everybody returns the victims of a fault that strikes all servers together.
func everybody(s *stage, scope kind) ([]*fleet.Node, string) {
	switch scope {
	case broker:
		return s.Brokers, "all three brokers"
	case member:
		return s.Members, "all three coordinators"
	}
	return s.Nodes(), "all six servers"
}

func (s *stage) broker(id int32, evidence string) ([]*fleet.Node, string, error) {
	node, ok := s.Broker(id)
	if !ok {
		return nil, "", fmt.Errorf("%s, which is none of ours", evidence)
	}
	return []*fleet.Node{node}, evidence, nil
}

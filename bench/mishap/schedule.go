package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/bench/rig"
)

// schedule is a cluster, its clients, and what happens to it. Broker 1 begins as the controller. Each
// client has a topic with a partition for each broker.
type schedule struct {
	name                string
	brokers, members    int
	replicas, minInsync int
	flushed             bool // log.flush.interval.messages=1
	rights              rights
	clients             []*client
	steps               []rig.Step // the last one is settle
}

// rights are the permissions of the brokers' user.
type rights string

const (
	noAuthorizer  rights = "no authorizer"
	superUser     rights = "super user"
	clusterAction rights = "only ClusterAction"
)

func numbered(kind func(int) rig.Server, count int) (servers []rig.Server) {
	for id := 1; id <= count; id++ {
		servers = append(servers, kind(id))
	}
	return servers
}

func without(servers []rig.Server, others ...rig.Server) []rig.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s rig.Server) bool { return slices.Contains(others, s) })
}

var (
	ends     = []rig.Action{rig.Stop, rig.Kill, rig.PowerOff}
	glitches = []rig.Action{rig.Freeze, rig.Hang, rig.Cut, rig.Separate}
)

func do(a rig.Action, waitMs int, servers ...rig.Server) rig.Step {
	return rig.Step{Action: a, Servers: servers, Wait: time.Duration(waitMs) * time.Millisecond}
}

func (s *schedule) String() string {
	var clients, steps []string
	for _, c := range s.clients {
		clients = append(clients, c.name)
	}
	for _, each := range s.steps {
		steps = append(steps, each.String())
	}
	return fmt.Sprintf("brokers %d, members %d, replicas %d, min.insync %d, flushed %t, %s, %v: %s",
		s.brokers, s.members, s.replicas, s.minInsync, s.flushed, s.rights, clients, strings.Join(steps, "; "))
}

func (s *schedule) servers() []rig.Server {
	return append(numbered(rig.Broker, s.brokers), numbered(rig.Member, s.members)...)
}

// assignment returns the replicas of a partition, its first leader first.
func (s *schedule) assignment(partition int) (replicas []rig.Server) {
	for i := range s.replicas {
		replicas = append(replicas, rig.Broker((partition+i)%s.brokers+1))
	}
	return replicas
}

// count returns how many steps do one of the actions to a broker.
func (s *schedule) count(actions ...rig.Action) (steps int) {
	for _, each := range s.steps {
		if slices.Contains(actions, each.Action) && slices.ContainsFunc(each.Servers, rig.Server.IsBroker) {
			steps++
		}
	}
	return steps
}

// fewest returns the lowest number of replicas that a partition has left.
func (s *schedule) fewest(down []rig.Server) int {
	left := s.replicas
	for partition := range s.brokers {
		left = min(left, len(without(s.assignment(partition), down...)))
	}
	return left
}

// survives reports whether all partitions can elect a leader and take writes without some servers.
func (s *schedule) survives(down ...rig.Server) bool {
	return s.fewest(down) >= s.minInsync && 2*len(without(numbered(rig.Member, s.members), down...)) > s.members
}

// downAfter returns the servers that do not run after a step.
func downAfter(s rig.Step, down []rig.Server) []rig.Server {
	switch {
	case s.Action == rig.Start:
		return without(down, s.Servers...)
	case slices.Contains(ends, s.Action):
		return slices.Concat(down, s.Servers)
	}
	return down
}

// necessaryPause returns for how long the steps can hold up a client with default settings, whatever the
// servers do. Such a time begins when a broker is silent or too few servers run, and ends with the last repair.
func (s *schedule) necessaryPause() (longest time.Duration) {
	var down []rig.Server
	var pause time.Duration
	held := false
	for _, each := range s.steps {
		down = downAfter(each, down)
		silent := slices.ContainsFunc(each.Servers, rig.Server.IsBroker) &&
			(each.Action == rig.PowerOff || slices.Contains(glitches, each.Action))
		held = held || silent || slices.ContainsFunc(down, rig.Server.IsBroker) && !s.survives(down...)
		switch {
		case each.Action == rig.Settle:
			pause, held = 0, false
		case silent && each.Action != rig.Freeze && each.Action != rig.Hang:
			pause += 2 * each.Wait // TCP doubles its pauses while packets are lost
		case held:
			pause += each.Wait
		}
		longest = max(longest, pause)
	}
	return longest
}

// allReplicasDown reports whether a partition has no running replica at some time.
func (s *schedule) allReplicasDown() bool {
	var down []rig.Server
	for _, each := range s.steps {
		if down = downAfter(each, down); s.fewest(down) == 0 {
			return true
		}
	}
	return false
}

// leavesAbsent reports whether a broker is down at the end.
func (s *schedule) leavesAbsent() bool {
	var down []rig.Server
	for _, each := range s.steps {
		down = downAfter(each, down)
	}
	return slices.ContainsFunc(down, rig.Server.IsBroker)
}

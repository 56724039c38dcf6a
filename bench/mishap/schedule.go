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
	group               *group     // or nil
	steps               []rig.Step // the last one is settle

	secured   bool // clients and brokers use TLS, and log in
	limited   bool // brokers have little processor time and memory
	throttled bool // clients and replication
	compacted bool
	unclean   bool // unclean.leader.election.enable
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

// These actions are this command's own: see play.bind.
const (
	burst               rig.Action = "burst"                // to the partition that a broker leads at first; it outlasts its step
	narrow              rig.Action = "narrow"               // a broker's links to its followers, until the end
	handOver            rig.Action = "hand-over"            // each partition to another leader
	restartProxy        rig.Action = "restart-proxy"        // between the brokers and member 1
	replaceApplications rig.Action = "replace-applications" // transactional producers die, and others take over
)

func brokersIn(servers []rig.Server) []rig.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s rig.Server) bool { return s.Member })
}

// strikesBroker reports whether a step does one of the actions to a broker.
func strikesBroker(step rig.Step, actions ...rig.Action) bool {
	return slices.Contains(actions, step.Action) && len(brokersIn(step.Servers)) > 0
}

// silences reports whether a step is a fault that closes no connection.
func silences(step rig.Step) bool {
	return step.Action == rig.PowerOff || slices.Contains(glitches, step.Action)
}

func cuts(step rig.Step) bool { return step.Action == rig.Cut || step.Action == rig.Separate }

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
	if s.group != nil {
		clients = append(clients, s.group.name)
	}
	var traits []string
	for trait, has := range map[string]bool{
		"TLS, ": s.secured, "limited, ": s.limited, "throttled, ": s.throttled, "compacted, ": s.compacted, "unclean, ": s.unclean,
	} {
		if has {
			traits = append(traits, trait)
		}
	}
	slices.Sort(traits)
	return fmt.Sprintf("brokers %d, members %d, replicas %d, min.insync %d, flushed %t, %s, %s%v: %s",
		s.brokers, s.members, s.replicas, s.minInsync, s.flushed, s.rights, strings.Join(traits, ""), clients, strings.Join(steps, "; "))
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

// replicaIDs returns the assignment of each partition.
func (s *schedule) replicaIDs() [][]int32 {
	ids := make([][]int32, s.brokers)
	for i := range ids {
		for _, replica := range s.assignment(i) {
			ids[i] = append(ids[i], int32(replica.ID))
		}
	}
	return ids
}

// count returns how many steps do one of the actions to a broker.
func (s *schedule) count(actions ...rig.Action) (steps int) {
	for _, each := range s.steps {
		if strikesBroker(each, actions...) {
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
		silent := silences(each) && len(brokersIn(each.Servers)) > 0
		held = held || silent || slices.ContainsFunc(down, rig.Server.IsBroker) && !s.survives(down...)
		switch {
		case each.Action == rig.Settle:
			pause, held = 0, false
		case silent && each.Action != rig.Freeze && each.Action != rig.Hang, each.Action == replaceApplications:
			pause += 2 * each.Wait // TCP doubles its pauses while packets are lost
		case held:
			pause += each.Wait
		}
		longest = max(longest, pause)
	}
	return longest
}

// ever reports whether the servers that are down after some step meet a condition.
func (s *schedule) ever(condition func(down []rig.Server) bool) bool {
	var down []rig.Server
	return slices.ContainsFunc(s.steps, func(step rig.Step) bool {
		down = downAfter(step, down)
		return condition(down)
	})
}

// allReplicasDown reports whether a partition has no running replica at some time.
func (s *schedule) allReplicasDown() bool {
	return s.ever(func(down []rig.Server) bool { return s.fewest(down) == 0 })
}

// unavailable reports whether so many servers end that any cluster must refuse writes for a time.
func (s *schedule) unavailable() bool {
	return s.ever(func(down []rig.Server) bool { return len(brokersIn(down)) > 0 && !s.survives(down...) })
}

// absent returns the brokers that are down at the end.
func (s *schedule) absent() []rig.Server {
	var down []rig.Server
	for _, each := range s.steps {
		down = downAfter(each, down)
	}
	return brokersIn(down)
}

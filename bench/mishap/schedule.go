package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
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
	steps               []step // the last one is settle
}

// rights are the permissions of the brokers' user.
type rights string

const (
	noAuthorizer  rights = "no authorizer"
	superUser     rights = "super user"
	clusterAction rights = "only ClusterAction"
)

// server is a broker, or a member of the ensemble. Those with the same id share a machine.
type server struct {
	member bool
	id     int
}

func broker(id int) server { return server{false, id} }
func member(id int) server { return server{true, id} }

func (s server) isBroker() bool { return !s.member }

func (s server) String() string {
	if s.member {
		return fmt.Sprint("z", s.id)
	}
	return fmt.Sprint("b", s.id)
}

func numbered(kind func(int) server, count int) (servers []server) {
	for id := 1; id <= count; id++ {
		servers = append(servers, kind(id))
	}
	return servers
}

func without(servers []server, others ...server) []server {
	return slices.DeleteFunc(slices.Clone(servers), func(s server) bool { return slices.Contains(others, s) })
}

type action string

const (
	stop     action = "stop"      // SIGTERM
	kill     action = "kill"      // SIGKILL
	powerOff action = "power-off" // silent until heal, and the disk loses its page cache
	start    action = "start"     // does not wait until the server is ready
	flush    action = "flush"     // the kernel's write-back, at the same time for both clusters
	freeze   action = "freeze"    // SIGSTOP
	hang     action = "hang-disk" // as during a snapshot
	cut      action = "cut"       // off from all servers and clients
	separate action = "separate"  // the servers reach only each other and the clients
	heal     action = "heal"      // ends the latest silence, and names the same servers
	settle   action = "settle"    // waits until the running replicas are in sync, and all clients write
)

var (
	ends     = []action{stop, kill, powerOff}
	glitches = []action{freeze, hang, cut, separate}
)

// step is an action on some servers at the same time, and the time until the next step.
type step struct {
	action  action
	servers []server
	wait    time.Duration
}

func do(a action, waitMs int, servers ...server) step {
	return step{a, servers, time.Duration(waitMs) * time.Millisecond}
}

func (s step) String() string {
	text := string(s.action)
	for _, each := range s.servers {
		text += " " + each.String()
	}
	if s.wait > 0 {
		text += ", " + s.wait.String()
	}
	return text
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

func (s *schedule) servers() []server {
	return append(numbered(broker, s.brokers), numbered(member, s.members)...)
}

// assignment returns the replicas of a partition, its first leader first.
func (s *schedule) assignment(partition int) (replicas []server) {
	for i := range s.replicas {
		replicas = append(replicas, broker((partition+i)%s.brokers+1))
	}
	return replicas
}

// count returns how many steps do one of the actions to a broker.
func (s *schedule) count(actions ...action) (steps int) {
	for _, each := range s.steps {
		if slices.Contains(actions, each.action) && slices.ContainsFunc(each.servers, server.isBroker) {
			steps++
		}
	}
	return steps
}

// fewest returns the lowest number of replicas that a partition has left.
func (s *schedule) fewest(down []server) int {
	left := s.replicas
	for partition := range s.brokers {
		left = min(left, len(without(s.assignment(partition), down...)))
	}
	return left
}

// survives reports whether all partitions can elect a leader and take writes without some servers.
func (s *schedule) survives(down ...server) bool {
	return s.fewest(down) >= s.minInsync && 2*len(without(numbered(member, s.members), down...)) > s.members
}

// downAfter returns the servers that do not run after the step.
func (s step) downAfter(down []server) []server {
	switch {
	case s.action == start:
		return without(down, s.servers...)
	case slices.Contains(ends, s.action):
		return slices.Concat(down, s.servers)
	}
	return down
}

// necessaryPause returns for how long the steps can hold up a client with default settings, whatever the
// servers do. Such a time begins when a broker is silent or too few servers run, and ends with the last repair.
func (s *schedule) necessaryPause() (longest time.Duration) {
	var down []server
	var pause time.Duration
	held := false
	for _, each := range s.steps {
		down = each.downAfter(down)
		silent := slices.ContainsFunc(each.servers, server.isBroker) && (each.action == powerOff || slices.Contains(glitches, each.action))
		held = held || silent || slices.ContainsFunc(down, server.isBroker) && !s.survives(down...)
		switch {
		case each.action == settle:
			pause, held = 0, false
		case silent && each.action != freeze && each.action != hang:
			pause += 2 * each.wait // TCP doubles its pauses while packets are lost
		case held:
			pause += each.wait
		}
		longest = max(longest, pause)
	}
	return longest
}

// allReplicasDown reports whether a partition has no running replica at some time.
func (s *schedule) allReplicasDown() bool {
	var down []server
	for _, each := range s.steps {
		if down = each.downAfter(down); s.fewest(down) == 0 {
			return true
		}
	}
	return false
}

// leavesAbsent reports whether a broker is down at the end.
func (s *schedule) leavesAbsent() bool {
	var down []server
	for _, each := range s.steps {
		down = each.downAfter(down)
	}
	return slices.ContainsFunc(down, server.isBroker)
}

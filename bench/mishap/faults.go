package main

import (
	"slices"
	"time"

	"understudy/bench/rig"
	"understudy/internal/checks/guarantees"
)

// This file puts a schedule into the terms of package guarantees.

var kinds = map[rig.Action]guarantees.Kind{
	rig.Stop: guarantees.Stop, rig.Kill: guarantees.Kill, rig.PowerOff: guarantees.PowerLoss,
	rig.Freeze: guarantees.Freeze, rig.Hang: guarantees.Hang, rig.Cut: guarantees.Isolation, rig.Separate: guarantees.Isolation,
}

func (s *schedule) promise(replicas []rig.Server, faults []guarantees.Fault) guarantees.Promises {
	p := guarantees.Partition{
		Brokers: s.brokers, MinInsync: s.minInsync, Flushed: s.flushed, Unclean: s.unclean,
		Session: session + sessionTick, ReplicaWait: absentWait, CatchUp: startUp,
	}
	for _, replica := range replicas {
		p.Replicas = append(p.Replicas, replica.ID)
	}
	return guarantees.Promise(p, faults)
}

// placements returns all sets of brokers that can be the replicas of a partition. Internal topics can have any of them.
func (s *schedule) placements() (all [][]rig.Server) {
	for set := range 1 << s.brokers {
		left := func(b rig.Server) bool { return set>>(b.ID-1)&1 == 0 }
		if replicas := slices.DeleteFunc(numbered(rig.Broker, s.brokers), left); len(replicas) == s.replicas {
			all = append(all, replicas)
		}
	}
	return all
}

// faultsOf counts the time from the episode's beginning. The steps before it have their planned times.
func (s *schedule) faultsOf(e episode) []guarantees.Fault {
	t := timeline{members: s.members, lasting: map[rig.Server]guarantees.Fault{}}
	at := -24 * time.Hour
	for _, step := range e.before {
		t.play(step, at, at)
		at += step.Wait + time.Millisecond
		if step.Action == rig.Settle {
			at += time.Hour
		}
	}
	t.leader = e.ensembleLeader
	for _, event := range e.events {
		t.play(event.Step, event.Began.Sub(e.events[0].Began), event.Done.Sub(e.events[0].Began))
	}
	for _, server := range append(s.servers(), wholeEnsemble) {
		t.end(server, guarantees.Forever)
	}
	return t.faults
}

// wholeEnsemble has a fault while no majority of the members works.
var wholeEnsemble = rig.Member(0)

type timeline struct {
	members int
	leader  rig.Server
	lasting map[rig.Server]guarantees.Fault
	faults  []guarantees.Fault // that have ended
}

func (t *timeline) play(step rig.Step, began, done time.Duration) {
	for _, server := range step.Servers {
		ended := t.lasting[server].Kind.Ends()
		switch kind := kinds[step.Action]; {
		case kind != "" && !ended:
			t.end(server, began)
			t.lasting[server] = guarantees.Fault{Kind: kind, Span: guarantees.Span{From: began}}
		case step.Action == rig.Start && ended, step.Action == rig.Heal && !ended:
			t.end(server, done)
		}
	}
	working := slices.DeleteFunc(numbered(rig.Member, t.members), func(member rig.Server) bool { return t.lasting[member].Kind != "" })
	if 2*len(working) > t.members {
		t.end(wholeEnsemble, done)
	} else if t.lasting[wholeEnsemble].Kind == "" {
		t.lasting[wholeEnsemble] = guarantees.Fault{Kind: guarantees.EnsembleDown, Span: guarantees.Span{From: began}}
	}
}

func (t *timeline) end(server rig.Server, at time.Duration) {
	f, lasts := t.lasting[server]
	delete(t.lasting, server)
	switch {
	case !lasts:
		return
	case server.IsBroker():
		f.Broker = server.ID
	case server == t.leader:
		f.Kind = guarantees.EnsembleLeader
	case server != wholeEnsemble:
		return
	}
	f.To = max(at, f.From+1)
	t.faults = append(t.faults, f)
}

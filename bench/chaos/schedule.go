package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// warmUp is how long the load runs before the fault: long enough for some segments, indexes,
// producer snapshots and snapshots of the ensemble.
const warmUp = 1500 * time.Millisecond

// run plays the cell, and returns nil if it has passed.
func (s *stage) run(ctx context.Context, hold time.Duration) error {
	err := s.Play(ctx,
		rig.Call("open", s.open), rig.On(rig.Settle).For(max(warmUp, s.fault.warmUp)),
		s.step("prepare", s.fault.prepare), rig.On(rig.Settle), rig.Call("choose the victims", s.chooseVictims))
	if err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	s.markLogs()
	ctx, cancel := context.WithTimeout(ctx, hold+cellBound)
	defer cancel()
	err = s.measure(ctx, func() error { return s.Play(ctx, s.schedule(hold)...) })
	if s.endStrain != nil { // the schedule was interrupted
		s.endStrain()
	}
	if errors.Is(err, errAllRefuse) {
		s.note("%v", errAllRefuse) // no data can be read, so none is wrong
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(s.judge(s.Audit(ctx)), s.compareReplicas(ctx))
}

// schedule returns the steps from the fault until the cluster has settled again.
func (s *stage) schedule(hold time.Duration) []rig.Step {
	f := s.fault
	steps := []rig.Step{s.step("before", f.before), rig.On(f.action, s.victims...), s.step("strike", f.strike)}
	if f.lasts {
		steps = append(steps, rig.On(rig.Flow))
	}
	return append(steps, rig.Step{Wait: hold},
		s.step("repair", f.repair), rig.On(rig.Heal, s.victims...), rig.Call("restart", s.restart), rig.On(rig.Settle),
		s.step("after", f.after), rig.On(rig.Settle))
}

func (s *stage) step(name string, do part) rig.Step {
	if do == nil {
		return rig.Step{}
	}
	return rig.Call(name, func(ctx context.Context) error { return do(ctx, s) })
}

func (s *stage) chooseVictims(ctx context.Context) (err error) {
	var evidence string
	if s.role.kind == both {
		s.victims, evidence = everybody(s, s.fault.scope)
	} else if s.victims, evidence, err = s.role.find(ctx, s); err != nil {
		return err
	}
	if id := s.victims[0].ID; s.fault.wholeMachine {
		s.victims = s.NodesOf([]rig.Server{rig.Broker(id), rig.Member(id)})
	}
	s.note("%s", evidence)
	return nil
}

// measure notes how long each client waits during the fault. The probe counts an answer that takes over 50 ms as none.
func (s *stage) measure(ctx context.Context, fault func() error) error {
	s.Commits.Gap.Begin()
	s.Writers.Gap.Begin()
	var probe trial.Outcome
	producer, err := s.Load.Strike(ctx, "load", s.Load.Partitions(), trial.Sudden(func() (err error) {
		probe, err = s.Probe.Strike(ctx, "probe", s.Load.Partitions()[:probed], trial.Sudden(fault))
		return err
	}))
	if err == nil {
		s.note("seconds without an answer: producer %.2f, probe %.2f, commit %.2f, znode %.2f",
			producer.Gap.Seconds(), probe.Gap.Seconds(), s.Commits.Gap.Longest().Seconds(), s.Writers.Gap.Longest().Seconds())
	}
	return err
}

// errAllRefuse ends a cell in which too many servers refuse to start for the others to have the data.
var errAllRefuse = errors.New("too many servers refuse to start")

// restart starts the victims. For some faults, a refusal is right. The operator then follows its message, as long
// as enough other servers have the data.
func (s *stage) restart(ctx context.Context) error {
	if s.role.kind == both && s.fault.losesZnodes != "" { // no server takes a client that has seen later writes
		defer s.Writers.Reconnect()
	}
	start := rig.On(rig.Start, s.victims...)
	if err := s.Play(ctx, start); err == nil || !s.fault.mayRefuse {
		return err
	}
	for _, node := range s.Down(s.victims) {
		s.note("%s refuses to start: %s", node.Name, s.reason(node))
	}
	if len(s.Down(s.Members)) > 1 || len(s.Running(s.Brokers)) == 0 {
		return errAllRefuse
	}
	for _, node := range s.Down(s.victims) {
		if err := s.remedy(node); err != nil {
			return err
		}
	}
	return s.Play(ctx, start)
}

// judge returns the findings that the fault does not excuse.
func (s *stage) judge(audit *rig.Audit) error {
	s.note("%d records, %d commits and %d znodes were acknowledged", audit.Records.Acknowledged, audit.Commits, audit.Znodes)
	excuse := func(findings *[]string, why string) {
		if why != "" && len(*findings) > 0 {
			s.note("%s: %s", why, (*findings)[0])
			*findings = nil
		}
	}
	if s.role.kind == both {
		if len(s.cuts) > 0 {
			s.judgeCuts(audit)
		}
		excuse(&audit.LostRecords, s.fault.losesRecords)
		excuse(&audit.LostZnodes, s.fault.losesZnodes)
	}
	if s.fault.mayEnd {
		excuse(&audit.Exits, "A server that cannot write may end")
	}
	if min(audit.Records.Acknowledged, audit.Commits, audit.Znodes) == 0 {
		audit.Damage = append(audit.Damage, "a client has done nothing")
	}
	return audit.Err()
}

// alikeBound is how long replicas may take to repair damage from each other.
const alikeBound = 8 * time.Second

// compareReplicas stops the servers and compares their files.
func (s *stage) compareReplicas(ctx context.Context) error {
	compare := func() (err error) {
		for partition := range loadPartitions {
			err = errors.Join(err, rig.CompareReplicas(s.Brokers, loadTopic, partition, false))
		}
		return err
	}
	if len(s.damaged) > 0 {
		repairing, cancel := context.WithTimeout(ctx, alikeBound)
		defer cancel()
		_ = fleet.Poll(repairing, 100*time.Millisecond, compare) // the comparison of the stopped brokers decides
	}
	return errors.Join(s.Stop(ctx), compare())
}

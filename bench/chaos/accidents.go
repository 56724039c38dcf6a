package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// accidents are the faults of people, not of machines: files that are copied, restored, or gone.
var accidents = []*fault{
	{name: "clone", title: "a copy of the running server starts at another address", onlyAlone: true, strike: clone},
	{
		name: "lost-disk", title: "the disk is replaced by an empty one", onlyAlone: true,
		action: rig.Kill, strike: eachVictim(emptyDisk), hold: killHold,
	},
	{
		name: "lost-disks", title: "two coordinators get empty disks", scope: member, onlyTogether: true,
		action: rig.Kill, strike: loseMajority, hold: killHold, repair: beginAgain,
		losesZnodes: "Only the lost disks had these znodes",
	},
	{
		name: "old-disk", title: "the disk returns to an older copy of itself", onlyAlone: true,
		prepare: backUpAll, action: rig.Kill, strike: eachVictim(restoreBackup), hold: killHold, mayRefuse: true,
	},
	{
		name: "old-ensemble", title: "all coordinators return to an older copy", scope: member, onlyTogether: true,
		prepare: backUpAll, strike: returnEnsemble, hold: killHold,
		repair:      func(ctx context.Context, s *stage) error { return s.Start(ctx) },
		losesZnodes: "The copy is older than these znodes",
	},
}

const cloneHold = 8 * time.Second

func eachVictim(do func(*fleet.Node) error) part {
	return func(_ context.Context, s *stage) error { return s.victims.Each(do) }
}

// clone copies the victim's directory while it runs, and starts the copy with other ports, as on a
// machine with another address.
func clone(ctx context.Context, s *stage) error {
	ctx, cancel := context.WithTimeout(ctx, cloneHold)
	defer cancel()
	return s.victims.Each(func(node *fleet.Node) error {
		copied, err := s.Clone(node, filepath.Join(s.dir, "clone"))
		if err != nil {
			return err
		}
		if copied.Start(ctx) == nil {
			copied.Kill()
			return fmt.Errorf("the copy of %s serves clients", node.Name)
		}
		s.note("the copy: %s", lastComplaint(s.said(copied)))
		return nil
	})
}

// loseMajority keeps the disk of the last member alone.
func loseMajority(_ context.Context, s *stage) error {
	return s.victims[:len(s.victims)-1].Each(emptyDisk)
}

// beginAgain does what docs/operations.md says about a lost majority.
func beginAgain(ctx context.Context, s *stage) error {
	for i, node := range s.victims {
		verb := "copy"
		if i == len(s.victims)-1 {
			verb = "keep"
		}
		output, err := exec.CommandContext(ctx, s.binary, "coordinator", "new-ensemble", verb, "--config", filepath.Join(node.Dir(), "zoo.cfg")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %s", node.Name, output)
		}
	}
	return nil
}

// backUpAll copies the data of all servers while they are stopped.
func backUpAll(ctx context.Context, s *stage) error {
	if err := s.Stop(ctx); err != nil {
		return err
	}
	if err := s.Nodes().Each(func(node *fleet.Node) error { return os.CopyFS(backup(node), os.DirFS(node.DataDir())) }); err != nil {
		return err
	}
	return s.Start(ctx)
}

// returnEnsemble restarts the brokers once, so that leader epochs rise, and then restores the
// members.
func returnEnsemble(ctx context.Context, s *stage) error {
	for _, node := range s.Brokers {
		if err := s.Play(ctx, rig.On(rig.Kill, node), rig.On(rig.Start, node), rig.On(rig.Settle)); err != nil {
			return err
		}
	}
	return errors.Join(s.Stop(ctx), s.Members.Each(restoreBackup))
}

func backup(node *fleet.Node) string { return filepath.Join(node.Dir(), "backup") }

func restoreBackup(node *fleet.Node) error {
	return errors.Join(os.RemoveAll(node.DataDir()), os.Rename(backup(node), node.DataDir()))
}

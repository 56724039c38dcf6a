package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"understudy/internal/tools/fleet"
)

// accidents are the faults of people, not of machines: files that are copied, restored, or gone.
var accidents = []*fault{
	{
		name: "clone", title: "a copy of the running server starts at another address", scope: both, strike: clone,
		notTogether: "a copy of a whole cluster that reaches the original is several of these accidents",
		expected:    "The copy refuses to start or ends, and says why. The original keeps its role.",
	},
	{
		name: "lost-disk", title: "kill -9, and the disk is replaced by an empty one", scope: both, hold: killHold, strike: loseDisk, repair: start,
		notTogether: "no copy is left",
		expected:    "The server copies everything from the others before it votes or joins an ISR.",
	},
	{
		name: "lost-disks", title: "kill -9, and the disks of two coordinators are replaced by empty ones", scope: member, whyScope: onlyMembers, notAlone: "for a single server, see `lost-disk` and `old-disk`",
		hold: killHold, strike: loseMajority, repair: beginAgain,
		expected:    "The ensemble does not start by itself. An operator lets it begin with the state that is left (`coordinator new-ensemble`), which has everything that this member had acknowledged.",
		losesZnodes: "Only the lost disks had these znodes",
	},
	{
		name: "old-disk", title: "kill -9, and the disk returns to an older copy of itself", scope: both, hold: killHold, before: backUpAll, strike: returnDisk, repair: start, mayRefuse: true,
		notTogether: "everything after the copy is lost",
		expected:    "A broker copies what it lacks from the others, and is not elected over them. The other coordinators refuse the older copy, and the operator replaces it by an empty directory.",
	},
	{
		name: "old-ensemble", title: "all servers stop, and the coordinators return to an older copy of themselves", scope: member, whyScope: onlyMembers, notAlone: "for a single server, see `lost-disk` and `old-disk`",
		hold: killHold, before: backUpAll, strike: returnEnsemble, repair: startAll,
		expected:    "Leader epochs, producer ids and broker epochs begin lower than on the brokers' disks. No record and no committed offset is lost; what was written to the coordinators after the copy is.",
		losesZnodes: "The copy is older than these znodes",
	},
}

const (
	onlyMembers = "it is about the data of coordinators"
	cloneHold   = 8 * time.Second // longer than a session timeout
)

// stopNodes stops brokers before members, which they need for a clean end.
func stopNodes(ctx context.Context, nodes fleet.Nodes) error {
	ctx, cancel := context.WithTimeout(ctx, stageBound)
	defer cancel()
	var brokers, members fleet.Nodes
	for _, node := range nodes {
		if isMember(node) {
			members = append(members, node)
		} else {
			brokers = append(brokers, node)
		}
	}
	return errors.Join(brokers.Stop(ctx), members.Stop(ctx))
}

func isMember(node *fleet.Node) bool { return strings.HasPrefix(node.Name, "coordinator") }

// startAll starts the whole cluster.
func startAll(ctx context.Context, s *stage) error {
	if err := s.Start(ctx); err != nil {
		return err
	}
	s.writers.Reconnect()
	return nil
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

func loseDisk(ctx context.Context, s *stage) error {
	return errors.Join(kill(ctx, s), s.victims.Each(emptyDisk))
}

// loseMajority keeps the disk of the last member alone.
func loseMajority(ctx context.Context, s *stage) error {
	return errors.Join(kill(ctx, s), s.victims[:len(s.victims)-1].Each(emptyDisk))
}

// beginAgain does what docs/operations.md says about a lost majority.
func beginAgain(ctx context.Context, s *stage) error {
	for i, node := range s.victims {
		part := "copy"
		if i == len(s.victims)-1 {
			part = "keep"
		}
		output, err := exec.CommandContext(ctx, s.binary, "coordinator", "new-ensemble", part, "--config", filepath.Join(node.Dir(), "zoo.cfg")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %s", node.Name, output)
		}
	}
	return start(ctx, s)
}

// backUpAll copies the data of all servers while they are stopped.
func backUpAll(ctx context.Context, s *stage) error {
	if err := stopNodes(ctx, s.Nodes()); err != nil {
		return err
	}
	if err := s.Nodes().Each(func(node *fleet.Node) error { return os.CopyFS(backup(node), os.DirFS(node.DataDir())) }); err != nil {
		return err
	}
	return s.Start(ctx)
}

func returnDisk(ctx context.Context, s *stage) error {
	return errors.Join(kill(ctx, s), s.victims.Each(restoreBackup))
}

// returnEnsemble restarts the brokers once, so that leader epochs rise, and then restores the
// members.
func returnEnsemble(ctx context.Context, s *stage) error {
	for _, node := range s.Brokers {
		node.Kill()
		if err := errors.Join(node.Start(ctx), s.settled(ctx, false)); err != nil {
			return err
		}
	}
	return errors.Join(stopNodes(ctx, s.Nodes()), s.Members.Each(restoreBackup))
}

func backup(node *fleet.Node) string { return filepath.Join(node.Dir(), "backup") }

func restoreBackup(node *fleet.Node) error {
	return errors.Join(os.RemoveAll(node.DataDir()), os.Rename(backup(node), node.DataDir()))
}

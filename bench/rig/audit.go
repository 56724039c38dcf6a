package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// Audit compares what the rig's clients were told with what the servers have. Its findings are sorted by what
// could excuse them.
type Audit struct {
	Records         trial.Account // of the load, as a new consumer finds it
	Commits, Znodes int           // how many were acknowledged

	Holes trial.HolesError // offsets of the load that no record has

	LostRecords []string // or committed offsets; or the consumer has seen records that were replaced later
	LostZnodes  []string
	Damage      []string // nothing excuses these
	Exits       []string
}

// Err returns all findings, or nil.
func (a *Audit) Err() error {
	all := slices.Concat(a.LostRecords, a.LostZnodes, a.Damage, a.Exits)
	if len(a.Holes) > 0 {
		all = append(all, "read back: "+a.Holes.Error())
	}
	if len(all) > 0 {
		return errors.New(strings.Join(all, "; "))
	}
	return nil
}

// Audit ends the rig's clients, apart from Clients, and reads everything back.
func (r *Rig) Audit(ctx context.Context) *Audit {
	a := &Audit{}
	check := func(findings *[]string, read func(context.Context) error) {
		ctx, cancel := context.WithTimeout(ctx, r.options.Bound)
		defer cancel()
		if err := read(ctx); err != nil {
			*findings = append(*findings, err.Error())
		}
	}
	if r.Probe != nil {
		r.Probe.Close()
	}
	if r.Commits != nil {
		check(&a.Damage, func(ctx context.Context) (err error) {
			a.Commits, a.LostRecords, err = r.Commits.Finish(ctx)
			return err
		})
	}
	if r.Writers != nil {
		check(&a.LostZnodes, func(ctx context.Context) (err error) {
			a.Znodes, a.LostZnodes, err = r.Writers.Finish(ctx, r.Running(r.Members))
			return err
		})
	}
	if r.Load != nil {
		check(&a.Damage, func(ctx context.Context) error { return a.finish(ctx, r.Load) })
		check(&a.Damage, func(ctx context.Context) error { return a.readBack(ctx, r.Load) })
	}
	r.Probe, r.Commits, r.Writers, r.Load = nil, nil, nil, nil
	a.Exits = r.Exits()
	return a
}

func (a *Audit) finish(ctx context.Context, load *trial.Load) error {
	seen, err := load.Finish(ctx)
	if !seen.Clean() {
		a.LostRecords = append(a.LostRecords, "read while it ran: "+describe(seen))
	}
	return err
}

func (a *Audit) readBack(ctx context.Context, load *trial.Load) error {
	load.Ledger().Forget()
	_, err := load.ReadBack(ctx)
	if errors.As(err, &a.Holes) {
		err = nil
	}
	a.Records = load.Ledger().Account()
	if a.Records.Doubled+a.Records.Reordered+a.Records.Corrupted > 0 {
		a.Damage = append(a.Damage, "read back: "+describe(a.Records))
	} else if a.Records.Lost > 0 {
		a.LostRecords = append(a.LostRecords, "read back: "+describe(a.Records))
	}
	return err
}

func describe(a trial.Account) string {
	return fmt.Sprintf("%d lost, %d duplicated, %d out of order, %d with other bytes or elsewhere; for example %q",
		a.Lost, a.Doubled, a.Reordered, a.Corrupted, a.Examples[:min(3, len(a.Examples))])
}

// CompareReplicas returns nil if the brokers have the same bytes of a partition, however their segments are cut.
// Replicas that are growing may differ in length.
func CompareReplicas(brokers fleet.Nodes, topic string, partition int, growing bool) error {
	var longest []byte
	for i, node := range brokers {
		content, err := node.Records(topic, partition)
		if err != nil {
			return err
		}
		common := min(len(content), len(longest))
		if !bytes.Equal(content[:common], longest[:common]) || i > 0 && !growing && len(content) != len(longest) {
			return fmt.Errorf("the replica of %s-%d at %s (%d bytes) differs from another one (%d bytes)",
				topic, partition, node.Name, len(content), len(longest))
		}
		if len(content) > len(longest) {
			longest = content
		}
	}
	return nil
}

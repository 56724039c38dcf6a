package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// ensembleRoller restarts members one at a time.
type ensembleRoller struct {
	pace
	ensemble zkclient.Config
	restart  func(ctx context.Context, address string) error
	out      io.Writer
}

func (t *target) rollEnsemble(cmd *cobra.Command, pace pace, restart func(ctx context.Context, variables ...string) error) error {
	ctx := cmd.Context()
	ensemble, err := admin.FindEnsemble(ctx, t.cluster)
	if err != nil {
		return err
	}
	r := &ensembleRoller{pace: pace, ensemble: ensemble, out: cmd.OutOrStdout()}
	r.restart = func(ctx context.Context, address string) error {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return err
		}
		return restart(ctx, "COORDINATOR_HOST="+host, "COORDINATOR_PORT="+port)
	}
	return r.run(ctx)
}

func (r *ensembleRoller) run(ctx context.Context) error {
	members := admin.AskEnsemble(ctx, r.ensemble)
	done := map[string]bool{}
	for i := range members {
		if err := r.awaitAll(ctx); err != nil {
			return err
		}
		now := admin.AskEnsemble(ctx, r.ensemble)
		if i == 0 {
			r.describe(now)
		}
		if err := r.check(now); err != nil { // each time, because restarts can bring an edited list into force
			return err
		}
		left := slices.DeleteFunc(now, func(c admin.MemberState) bool { return done[c.Address] })
		next := max(slices.IndexFunc(left, func(c admin.MemberState) bool { return c.Mode != "leader" }), 0) // each restart of the leader costs an election
		if err := r.roll(ctx, left[next].Address, fmt.Sprintf("%d of %d", i+1, len(members))); err != nil {
			return fmt.Errorf("coordinator %s: %w", left[next].Address, err)
		}
		done[left[next].Address] = true
	}
	return nil
}

// describe compares the given members with the ensemble's list.
func (r *ensembleRoller) describe(members []admin.MemberState) {
	roll := doctor.CallRoll(members)
	if roll.List == nil && len(members) > 1 {
		fmt.Fprintln(r.out, "The ensemble's list of members could not be read, so it is unknown whether the others keep a quorum. "+
			"If it asks for a login, use a profile with one.")
	}
	if absent := roll.Absent(); len(absent) > 0 {
		fmt.Fprintf(r.out, "Members that were not named, and are not restarted: %s\n", admin.Some(absent))
	}
	if guests := roll.Guests(); len(guests) > 0 {
		fmt.Fprintf(r.out, "Not on the ensemble's list, and without a vote: %s\n", admin.Some(guests))
	}
}

// check returns an error if a restart would end the quorum.
func (r *ensembleRoller) check(members []admin.MemberState) error {
	roll := doctor.CallRoll(members)
	needed := roll.Needed()
	if roll.List == nil && len(members) < 3 {
		needed = []string{r.ensemble.Servers}
	}
	if len(needed) > 0 && !r.downtime {
		return fmt.Errorf("without one of %s, there is no quorum among the named members, and clients may have to wait: "+
			"name all members of the ensemble, also those that leave, or use --accept-downtime",
			admin.Some(needed))
	}
	return nil
}

// awaitAll waits until all members are in sync, and the participants vote.
func (r *ensembleRoller) awaitAll(ctx context.Context) error {
	return r.poll(ctx, r.settle, func() string {
		members := admin.AskEnsemble(ctx, r.ensemble)
		behind := doctor.CallRoll(members).Copying()
		for _, member := range members {
			if !member.Serving {
				behind = append(behind, member.Address)
			}
		}
		if len(behind) > 0 {
			return "coordinators are not in sync: " + admin.Some(behind)
		}
		return ""
	})
}

func (r *ensembleRoller) roll(ctx context.Context, address, progress string) error {
	// The end of a connection shows that the member has stopped.
	stopped := make(chan struct{}, 1)
	only := r.ensemble
	only.Servers = address
	only.OnState = func(state zkclient.State) {
		if state == zkclient.Disconnected {
			select {
			case stopped <- struct{}{}:
			default:
			}
		}
	}
	connecting, cancel := context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	session, err := zkclient.Connect(connecting, only)
	if err != nil {
		return err
	}
	defer session.Abandon()
	fmt.Fprintf(r.out, "Coordinator %s (%s): restarting\n", address, progress)
	began := time.Now()
	if err := r.restart(ctx, address); err != nil {
		return fmt.Errorf("the restart failed: %w", err)
	}
	select {
	case <-stopped:
	case <-time.After(r.limit):
		return errors.New("it has not stopped; check the command")
	case <-ctx.Done():
		return ctx.Err()
	}
	state := admin.MemberState{Address: address}
	err = r.poll(ctx, 0, func() string {
		if state.Ask(ctx, r.ensemble); !state.Serving {
			return "it is not in sync again; if that lasts, read its log"
		}
		return ""
	})
	if err == nil {
		fmt.Fprintf(r.out, "Coordinator %s (%s): in sync after %.1f s\n", address, progress, time.Since(began).Seconds())
	}
	return err
}

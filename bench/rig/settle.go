package rig

import (
	"context"
	"errors"
	"fmt"
	"time"

	"understudy/internal/tools/fleet"
)

// ErrStuck is a failure of the cluster, and not of the rig: it has not recovered within Options.Bound.
var ErrStuck = errors.New("the cluster is stuck")

const settleEvery = 100 * time.Millisecond

// await waits until each client has an answer to a new request, and with inSync until the cluster is whole.
func (r *Rig) await(ctx context.Context, inSync bool) error {
	bounded, cancel := context.WithTimeout(ctx, r.options.Bound)
	defer cancel()
	began := time.Now()
	err := fleet.Poll(bounded, settleEvery, func() error {
		if inSync {
			if err := r.Unsettled(ctx, r.Down(r.Nodes())...); err != nil {
				return err
			}
		}
		return r.behind(began)
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", ErrStuck, err)
	}
	return err
}

// behind returns which client has had no answer to a request since an instant, or nil.
func (r *Rig) behind(instant time.Time) error {
	switch {
	case r.Probe != nil && !r.Probe.Acknowledges(instant):
		return errors.New("not every partition acknowledges")
	case r.Commits != nil && !r.Commits.Gap.Since(instant):
		return errors.New("no offset is committed")
	case r.Writers != nil && !r.Writers.Gap.Since(instant):
		return errors.New("no znode is written")
	}
	for _, client := range r.Clients {
		if err := client.Behind(instant); err != nil {
			return err
		}
	}
	return nil
}

package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// Presence is what the ensemble knows of a broker's process. All brokers get the same answer,
// unlike from their own attempts to connect.
type Presence uint8

// The presences.
const (
	PresenceUntold Presence = iota // Apache's ensembles and brokers do not tell
	Present                        // its session has a connection
	Absent                         // its session has lost its connection, or has ended
)

// Presence asks the ensemble for the process that has registered with this broker epoch.
func (r *Registry) Presence(ctx context.Context, id cluster.BrokerID, epoch cluster.BrokerEpoch) (Presence, error) {
	path := BrokerPath(id)
	results := r.doAll(ctx, []zkclient.Op{zkclient.Sync(path), zkclient.Exists(path, false)})
	result := results[1]
	switch {
	case errors.Is(result.Err, ErrNoNode):
		return Absent, nil
	case results[0].Err != nil || result.Err != nil:
		return PresenceUntold, fmt.Errorf("ask for the session of broker %d: %w", id, errors.Join(results[0].Err, result.Err))
	case cluster.BrokerEpoch(result.Stat.Czxid) != epoch || result.Owner == jute.OwnerDisconnected:
		return Absent, nil
	case result.Owner == jute.OwnerConnected:
		return Present, nil
	}
	return PresenceUntold, nil
}

// Absence measures for how long a process has been Absent without a break.
type Absence struct{ since time.Time }

// Observe takes the latest presence, and returns that time.
func (a *Absence) Observe(presence Presence, now time.Time) time.Duration {
	if presence != Absent {
		a.since = time.Time{}
		return 0
	}
	if a.since.IsZero() {
		a.since = now
	}
	return now.Sub(a.since)
}

// DeathGrace is how long the evidence of a broker's death must last before its session is ended. A broker that
// runs connects again in less time.
const DeathGrace = 100 * time.Millisecond

// EndLostSession ends the session of a registered broker if it has lost its connection. That alone proves no death,
// so the caller needs other evidence, too. Apache's ensembles do nothing.
func (r *Registry) EndLostSession(ctx context.Context, id cluster.BrokerID) error {
	err := r.do(ctx, zkclient.Delete(BrokerPath(id), jute.VersionOfLostOwner)).Err
	if err != nil && !errors.Is(err, ErrNoNode) && !errors.Is(err, ErrBadVersion) {
		return fmt.Errorf("end the session of broker %d: %w", id, err)
	}
	return nil
}

// PathUnreachable is the parent of the reports of brokers that cannot connect to another one.
const PathUnreachable = "/understudy/unreachable"

func unreachablePath(from, to cluster.BrokerID) string {
	return fmt.Sprintf("%s/%d-%d", PathUnreachable, from, to)
}

// ReportUnreachable stores a report. It ends with the session of the broker that it is from.
func (r *Registry) ReportUnreachable(ctx context.Context, report *journal.Unreachable) error {
	data, err := json.Marshal(report)
	if err != nil {
		return err
	}
	if err := r.ensure(ctx, []string{pathOwn, PathUnreachable}); err != nil {
		return err
	}
	path := unreachablePath(report.From, report.To)
	if err := r.do(ctx, zkclient.CreateEphemeral(path, data)).Err; err != nil && !errors.Is(err, ErrNodeExists) {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// WithdrawUnreachable deletes a report.
func (r *Registry) WithdrawUnreachable(ctx context.Context, report *journal.Unreachable) error {
	path := unreachablePath(report.From, report.To)
	if err := r.do(ctx, zkclient.Delete(path, AnyVersion)).Err; err != nil && !errors.Is(err, ErrNoNode) {
		return fmt.Errorf("delete %s: %w", path, err)
	}
	return nil
}

// Unreachable returns all reports.
func (r *Registry) Unreachable(ctx context.Context) ([]journal.Unreachable, error) {
	found, err := r.contents(ctx, PathUnreachable, false)
	if errors.Is(err, ErrNoNode) {
		return nil, nil
	}
	reports := make([]journal.Unreachable, len(found))
	for i, node := range found {
		if err := json.Unmarshal(node.Data, &reports[i]); err != nil {
			return nil, fmt.Errorf("read %s: %w", node.path, err)
		}
	}
	return reports, err
}

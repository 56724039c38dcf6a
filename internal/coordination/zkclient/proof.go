package zkclient

import (
	"context"
	"time"

	"understudy/internal/coordination/jute"
)

// An ensemble can lose a session without saying so. If its data were replaced by older data, the client has seen
// changes that the servers do not know, and all of them turn it away for ever. A server that has just begun
// another session knows everything that was committed before. So if its zxid is older, the session is lost.

// proofInterval is the time between two attempts to prove that the session is lost.
const proofInterval = time.Second

// proveLoss reports whether the session is lost in that way. It returns false when ctx ends. It runs next to the
// attempts to attach the session, and so delays none.
func (c *Client) proveLoss(ctx context.Context) bool {
	for {
		// A session without fast expiry only tries to re-attach until its timeout has passed.
		due := c.State() == Doubtful || c.Session().FastExpiry
		if due && c.isAheadOfEnsemble(ctx) {
			c.log.Warn("the zookeeper servers begin new sessions, but refuse this one: their data are older than what this client has seen",
				"session", sessionText(c.Session().ID), "servers", c.cfg.Servers)
			return true
		}
		select {
		case <-time.After(proofInterval):
		case <-ctx.Done():
			return false
		}
	}
}

// isAheadOfEnsemble reports whether this client has seen a change that the server of a new session does not know.
func (c *Client) isAheadOfEnsemble(ctx context.Context) bool {
	seen := c.seen()
	probe := c.cfg
	probe.Resume, probe.OnEvent, probe.OnState, probe.Logger = nil, nil, nil, nil
	probe.FastExpiry = false
	other, err := Connect(ctx, probe)
	if err != nil {
		return false
	}
	defer func() { _ = other.Close() }() // otherwise it expires
	return other.Do(ctx, Sync("/")).Err == nil && other.seen() < seen
}

func (c *Client) seen() jute.Zxid {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.lastZxid
}

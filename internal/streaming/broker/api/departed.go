package api

import (
	"context"
	"time"

	"understudy/internal/streaming/background"
)

// departedAfter is the silence after which a client counts as gone.
const departedAfter = 24 * time.Hour

// ForgetDeparted frees what the handlers keep for clients that are gone, until ctx ends.
func (h *Handlers) ForgetDeparted(ctx context.Context) {
	for background.Sleep(ctx, h.runner, departedAfter) {
		h.partitions.fetches.EndIdle(h.runner.Now().Add(-departedAfter))
		h.transactions.connections.age()
		h.transactions.stuck.age()
	}
}

package streaming

import (
	"context"
	"log/slog"
	"strings"

	"understudy/internal/platform/invariant"
)

// assertionHandler fails the run when a broker logs that one of its own assertions has failed.
type assertionHandler struct {
	trace slog.Handler
	b     *broker
}

func (h assertionHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.trace.Enabled(ctx, level)
}

func (h assertionHandler) Handle(ctx context.Context, record slog.Record) error {
	if record.Message == invariant.Message {
		var values []string
		for attr := range record.Attrs {
			values = append(values, attr.String())
		}
		// Fail panics, and the broker holds locks now.
		h.b.w.After(0, func() { h.b.w.Fail("assertion", "broker %d: %s", h.b.id, strings.Join(values, " ")) })
	}
	return h.trace.Handle(ctx, record)
}

func (h assertionHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return assertionHandler{h.trace.WithAttrs(attrs), h.b}
}

func (h assertionHandler) WithGroup(name string) slog.Handler {
	return assertionHandler{h.trace.WithGroup(name), h.b}
}

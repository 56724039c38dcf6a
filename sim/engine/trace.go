package engine

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
)

// randomName matches the part of a folder's name that no seed decides.
var randomName = regexp.MustCompile(`\.[0-9a-f]{32}-`)

// Trace writes a line to the trace, if there is one.
func (r *Run) Trace(what, format string, args ...any) {
	if r.out != nil {
		fmt.Fprintf(r.out, "%10.3fms %-12s %s\n", float64(r.now)/1e6, what, randomName.ReplaceAllString(fmt.Sprintf(format, args...), ".ID-"))
	}
}

// Logger returns a logger whose lines go to the trace, with virtual instead of real time.
func (r *Run) Logger(who string, least slog.Level) *slog.Logger {
	if r.out == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(&traceHandler{run: r, who: who, least: least})
}

type traceHandler struct {
	run   *Run
	who   string
	least slog.Level
	attrs []slog.Attr
}

func (h *traceHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.least }

func (h *traceHandler) Handle(_ context.Context, record slog.Record) error {
	var line strings.Builder
	line.WriteString(record.Message)
	add := func(attr slog.Attr) bool {
		fmt.Fprintf(&line, " %s=%v", attr.Key, attr.Value)
		return true
	}
	for _, attr := range h.attrs {
		add(attr)
	}
	record.Attrs(add)
	h.run.Trace(h.who, "log: %s", line.String())
	return nil
}

func (h *traceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &traceHandler{h.run, h.who, h.least, slices.Concat(h.attrs, attrs)}
}

func (h *traceHandler) WithGroup(string) slog.Handler { return h }

// Package loggers lets an operator change the level of a running broker's log, for all of it or for a
// part, by the names of Apache Kafka's loggers (KIP-412). As in log4j, a logger without a level has that
// of its nearest ancestor. The levels are not stored, so a restart resets them.
package loggers

import (
	"context"
	"log/slog"
	"maps"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
)

// Root is the ancestor of all loggers.
const Root = "root"

// parts assigns a line to a logger by the source file that writes it, so that no package needs to know
// Kafka's names. The first match counts. All other lines belong to "kafka".
var parts = []struct{ source, logger string }{
	{"streaming/controller/", "kafka.controller.KafkaController"},
	{"streaming/replication/roles", "state.change.logger"},
	{"streaming/replication/", "kafka.server.ReplicaManager"},
	{"streaming/broker/api/", "kafka.server.KafkaApis"},
	{"streaming/broker/zkmode/authorizer", "kafka.authorizer.logger"},
	{"streaming/broker/", "kafka.server.KafkaServer"},
	{"streaming/commitlog/clean", "kafka.log.LogCleaner"},
	{"streaming/commitlog/", "kafka.log.LogManager"},
	{"streaming/tiering/", "kafka.log.remote.RemoteLogManager"},
	{"streaming/statemachine/", "kafka.coordinator"},
	{"streaming/txn/", "kafka.coordinator"},
	{"streaming/wire/", "kafka.network.SocketServer"},
	{"coordination/zkclient/", "org.apache.zookeeper"},
	{"security/", "org.apache.kafka.common.security"},
}

// levels has log4j's names of the levels.
var levels = map[string]slog.Level{
	"TRACE": slog.LevelDebug - 4, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
	"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError + 4,
}

// IsLevel reports whether a name is that of a level.
func IsLevel(name string) bool {
	_, known := levels[name]
	return known
}

// Levels are the levels of one broker's loggers. Its methods may be called from any goroutine.
type Levels struct {
	base     slog.Handler // decides where no level is set
	changing sync.Mutex
	set      atomic.Pointer[map[string]string] // by logger; replaced, never changed
}

// New returns the levels, and a logger that obeys them and writes to base's handler.
func New(base *slog.Logger) (*Levels, *slog.Logger) {
	l := &Levels{base: base.Handler()}
	l.set.Store(&map[string]string{})
	return l, slog.New(&filter{l, l.base})
}

// Unchanged returns a logger that keeps the level of the start, for lines that no client may turn off.
func (l *Levels) Unchanged() *slog.Logger { return slog.New(l.base) }

// All returns every logger with the level that applies to it.
func (l *Levels) All() map[string]string {
	initial := "FATAL"
	for name, level := range levels {
		if level < levels[initial] && l.base.Enabled(context.Background(), level) {
			initial = name
		}
	}
	all := map[string]string{}
	for _, part := range parts {
		for logger := part.logger; logger != ""; logger = parent(logger) {
			all[logger] = initial
			if level, set := l.inherited(logger); set {
				all[logger] = level
			}
		}
	}
	return all
}

// Set gives loggers new levels. With the level "", a logger follows its ancestors again.
func (l *Levels) Set(changes map[string]string) {
	l.changing.Lock()
	defer l.changing.Unlock()
	next := maps.Clone(*l.set.Load())
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_, level string) bool { return level == "" })
	l.set.Store(&next)
}

// inherited returns the level that was set for a logger, or else for its nearest ancestor.
func (l *Levels) inherited(logger string) (level string, set bool) {
	for all := *l.set.Load(); logger != "" && !set; logger = parent(logger) {
		level, set = all[logger]
	}
	return level, set
}

// parent returns "" for Root.
func parent(logger string) string {
	if dot := strings.LastIndexByte(logger, '.'); dot >= 0 {
		return logger[:dot]
	}
	if logger == Root {
		return ""
	}
	return Root
}

func loggerOf(line *slog.Record) string {
	frame, _ := runtime.CallersFrames([]uintptr{line.PC}).Next()
	for _, part := range parts {
		if strings.Contains(frame.File, "/internal/"+part.source) {
			return part.logger
		}
	}
	return "kafka"
}

// filter passes on the lines that their logger's level allows.
type filter struct {
	levels *Levels
	next   slog.Handler
}

// Enabled cannot know the line's logger, so it reports whether any logger wants the level.
func (f *filter) Enabled(ctx context.Context, level slog.Level) bool {
	for _, name := range *f.levels.set.Load() {
		if level >= levels[name] {
			return true
		}
	}
	return f.next.Enabled(ctx, level)
}

func (f *filter) Handle(ctx context.Context, line slog.Record) error {
	wanted := f.next.Enabled(ctx, line.Level)
	if name, set := f.levels.inherited(loggerOf(&line)); set {
		wanted = line.Level >= levels[name]
	}
	if !wanted {
		return nil
	}
	return f.next.Handle(ctx, line)
}

func (f *filter) WithAttrs(attributes []slog.Attr) slog.Handler {
	return &filter{f.levels, f.next.WithAttrs(attributes)}
}

func (f *filter) WithGroup(name string) slog.Handler {
	return &filter{f.levels, f.next.WithGroup(name)}
}

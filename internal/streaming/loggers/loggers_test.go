package loggers

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
)

func TestPartsHaveSources(t *testing.T) {
	for _, part := range parts {
		if files, _ := filepath.Glob("../../" + part.source + "*"); len(files) == 0 {
			t.Errorf("%s has moved: tell %s where its lines come from", part.source, part.logger)
		}
	}
}

// The lines of this test belong to the logger "kafka".
func TestLevelsAreInherited(t *testing.T) {
	var out strings.Builder
	l, logger := New(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn})))
	logger = logger.With("node", 1)
	for _, step := range []struct {
		logger, level string
		lines         int
		ofCleaner     string
	}{
		{"kafka", "", 1, "WARN"},
		{"kafka.log", "TRACE", 1, "TRACE"},
		{Root, "DEBUG", 3, "TRACE"},
		{"kafka", "ERROR", 0, "TRACE"},
		{"kafka.log", "", 0, "ERROR"},
		{"kafka", "", 3, "DEBUG"},
	} {
		l.Set(map[string]string{step.logger: step.level})
		out.Reset()
		logger.Debug("line")
		logger.Info("line")
		logger.Warn("line")
		lines, ofCleaner := strings.Count(out.String(), "node=1"), l.All()["kafka.log.LogCleaner"]
		if lines != step.lines || ofCleaner != step.ofCleaner {
			t.Errorf("%+v: %d lines, and the cleaner has %s", step, lines, ofCleaner)
		}
	}
}

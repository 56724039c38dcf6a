package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"understudy/internal/tools/fleet"
)

// errClock means that this version of Go's package time cannot be given a clock that jumps.
var errClock = errors.New("the source of time.Now is not the one that this program knows how to patch")

// buildHooked builds the program with the tag chaos and a patched package time. The patched Now
// adds a number of seconds to the wall clock, but not to the monotonic one. So all code sees the
// jump, libraries included, and production code needs no hook for it.
func buildHooked(ctx context.Context, scratch string) (binary string, remove func(), err error) {
	overlay, err := patchClock(ctx, scratch)
	if err != nil {
		return "", nil, err
	}
	binary, _, remove, err = fleet.Build(ctx, "-tags", "chaos", "-overlay", overlay)
	return binary, remove, err
}

func patchClock(ctx context.Context, scratch string) (overlay string, err error) {
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOROOT: %w", err)
	}
	original := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	const now = "func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n"
	if bytes.Count(source, []byte(now)) != 1 {
		return "", errClock
	}
	patched := bytes.Replace(source, []byte(now), []byte(
		"// chaosShift is set by internal/platform/vfs when it is built with the tag chaos.\n//\n//go:linkname chaosShift\nvar chaosShift int64\n\n"+
			now+"\tsec += chaosShift\n"), 1)
	replacement := filepath.Join(scratch, "time.go")
	if err := os.WriteFile(replacement, patched, 0o644); err != nil {
		return "", err
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": {original: replacement}})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(scratch, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}

package rig

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

// Describe names this machine, and the versions of Go and understudy. It works on every system.
func Describe() string {
	kernel := "unknown kernel"
	if text, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		kernel = strings.TrimSpace(string(text))
	}
	model := runtime.GOARCH
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			if name, ok := strings.CutPrefix(line, "model name"); ok {
				model = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), ":"))
				break
			}
		}
	}
	return fmt.Sprintf("%s %s, %d CPUs (%s), %s, understudy %s", runtime.GOOS, kernel, runtime.NumCPU(), model, runtime.Version(), revision())
}

func revision() string {
	output, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "of an unknown revision"
	}
	text := strings.TrimSpace(string(output))
	if exec.Command("git", "diff", "--quiet", "HEAD").Run() != nil {
		text += " with changes"
	}
	return text
}

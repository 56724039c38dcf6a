package rig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"understudy/internal/tools/fleet"
)

// Prefixed returns a program that another command starts. That command must replace itself, so that signals arrive.
func Prefixed(program *fleet.Program, prefix func(role string) []string) *fleet.Program {
	prefixed := *program
	prefixed.Command = func(role, config string) []string { return append(prefix(role), program.Command(role, config)...) }
	return &prefixed
}

// WithMemory returns a program of Go that fails if it takes more private memory than a limit. Its collector aims at
// three quarters, as understudy's does in a container. A cgroup would also count the rig's disks, which are in memory.
func WithMemory(program *fleet.Program, bytes int) *fleet.Program {
	const untouched = 80 << 20 // the runtime's tables count in full, and so does the stack of each thread
	return Prefixed(program, func(string) []string {
		return []string{"prlimit", fmt.Sprint("--data=", bytes+untouched), "--stack=262144", "env", fmt.Sprint("GOMEMLIMIT=", bytes/4*3)}
	})
}

// cgroup is the folder of a control group with a quota of processor time.
type cgroup string

func newCgroup(processors float64) (cgroup, error) {
	const periodMicros = 100_000 // the kernel's default
	parent, file := "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us"
	if _, err := os.Stat(filepath.Join(parent, file)); err != nil { // version 2
		parent, file = "/sys/fs/cgroup", "cpu.max"
	}
	dir, err := os.MkdirTemp(parent, "understudy-rig-")
	if err != nil {
		return "", err
	}
	quota, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0) // only the kernel may create it
	if err != nil {
		return cgroup(dir), err
	}
	_, err = fmt.Fprint(quota, int(processors*periodMicros))
	return cgroup(dir), errors.Join(err, quota.Close())
}

func (c cgroup) enter(string) []string {
	return []string{"sh", "-c", `echo 0 > "$0/cgroup.procs" && exec "$@"`, string(c)}
}

func (c cgroup) remove() { _ = os.Remove(string(c)) }

// limitProcessors changes the options of a fleet, so that each broker runs in a cgroup of its own.
func (r *Rig) limitProcessors(options *fleet.Options) error {
	for range options.Brokers {
		group, err := newCgroup(r.options.Processors)
		r.cgroups = append(r.cgroups, group)
		if err != nil {
			return fmt.Errorf("limit the processor time: %w", err)
		}
	}
	choose := options.BrokerProgram
	options.BrokerProgram = func(id int) *fleet.Program { return Prefixed(choose(id), r.cgroups[id-1].enter) }
	return nil
}

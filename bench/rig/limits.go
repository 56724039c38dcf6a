package rig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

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

// cgroup is the folder of a control group with a limit.
type cgroup string

const cgroupRoot = "/sys/fs/cgroup"

// newCgroup makes a group. In version 1, each controller has its own hierarchy, and other names for its files.
func newCgroup(controller string) (group cgroup, version1 bool, err error) {
	parent := cgroupRoot
	if _, err := os.Stat(filepath.Join(cgroupRoot, controller, "tasks")); err == nil {
		parent, version1 = filepath.Join(cgroupRoot, controller), true
	}
	dir, err := os.MkdirTemp(parent, "understudy-rig-")
	return cgroup(dir), version1, err
}

func (c cgroup) set(name string, value any) error {
	file, err := os.OpenFile(filepath.Join(string(c), name), os.O_WRONLY, 0) // only the kernel may create it
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(file, value)
	return errors.Join(err, file.Close())
}

func withProcessors(processors float64) (cgroup, error) {
	const periodMicros = 100_000 // the kernel's default
	group, version1, err := newCgroup("cpu")
	if err != nil {
		return "", err
	}
	file := "cpu.max"
	if version1 {
		file = "cpu.cfs_quota_us"
	}
	return group, group.set(file, int(processors*periodMicros))
}

// SlowDisks lets some programs read no faster than from disks that take a time for each read, one after the other.
type SlowDisks struct {
	group    cgroup
	version1 bool
}

// NewSlowDisks begins without a limit. The caller calls Remove when the programs have ended.
func NewSlowDisks() (SlowDisks, error) {
	group, version1, err := newCgroup("blkio")
	return SlowDisks{group, version1}, err
}

// For returns a program to which the limits apply.
func (s SlowDisks) For(program *fleet.Program) *fleet.Program {
	return Prefixed(program, s.group.enter)
}

// Limit sets the time for a read of a disk, of at most a second, until its next Remount.
func (s SlowDisks) Limit(d Disk, read time.Duration) error { return s.limit(d, "read", read) }

// limit takes the operation "read" or "write".
func (s SlowDisks) limit(d Disk, operation string, each time.Duration) error {
	numbers, err := d.attribute("dev")
	if err != nil {
		return err
	}
	perSecond := int64(time.Second / each)
	if s.version1 {
		return s.group.set("blkio.throttle."+operation+"_iops_device", fmt.Sprintf("%s %d", numbers, perSecond))
	}
	return s.group.set("io.max", fmt.Sprintf("%s %ciops=%d", numbers, operation[0], perSecond))
}

// Remove ends the limits.
func (s SlowDisks) Remove() { s.group.remove() }

func (c cgroup) enter(string) []string {
	return []string{"sh", "-c", `echo 0 > "$0/cgroup.procs" && exec "$@"`, string(c)}
}

func (c cgroup) remove() { _ = os.Remove(string(c)) }

// limitProcessors changes the options of a fleet, so that each broker runs in a cgroup of its own.
func (r *Rig) limitProcessors(options *fleet.Options) error {
	for range options.Brokers {
		group, err := withProcessors(r.options.Processors)
		r.cgroups = append(r.cgroups, group)
		if err != nil {
			return fmt.Errorf("limit the processor time: %w", err)
		}
	}
	choose := options.BrokerProgram
	options.BrokerProgram = func(id int) *fleet.Program { return Prefixed(choose(id), r.cgroups[id-1].enter) }
	return nil
}

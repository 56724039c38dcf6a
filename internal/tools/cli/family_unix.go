//go:build unix

package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// family returns the processes of an operator's command that still run, as kill(2) names them: a group is negative.
type family func() []int

// process is a process that is no zombie.
type process struct{ id, parent, group, session int }

// processes returns nil on systems without /proc.
func processes() (all []process) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		var p process
		var state string
		line, _ := os.ReadFile(file) // "ID (NAME) STATE PARENT GROUP SESSION …", or nothing if it has ended
		fields := filepath.Base(filepath.Dir(file)) + string(line[bytes.LastIndexByte(line, ')')+1:])
		if _, err := fmt.Sscan(fields, &p.id, &state, &p.parent, &p.group, &p.session); err == nil && state != "Z" {
			all = append(all, p)
		}
	}
	return all
}

// ifRunning is all that is known of a family without /proc.
func ifRunning(target int) []int {
	if syscall.Kill(target, 0) != nil {
		return nil
	}
	return []int{target}
}

// groupsOf is the process group of a leader, and the groups that its children have made, as timeout(1) does.
func groupsOf(leader int) family {
	known := map[int]bool{leader: true}
	return func() (running []int) {
		all := processes()
		if all == nil {
			return ifRunning(-leader)
		}
		groups := map[int]int{}
		for _, p := range all {
			groups[p.id] = p.group
		}
		found := map[int]bool{}
		for before := -1; before < len(found); {
			before = len(found)
			for _, p := range all {
				if !found[p.group] && (known[p.group] || p.id == p.group && known[groups[p.parent]]) {
					known[p.group], found[p.group] = true, true
					running = append(running, -p.group)
				}
			}
		}
		return running
	}
}

// marked is a shell and its descendants, except for those that setsid has detached. A descendant whose parent has ended
// is recognised by a variable in its environment.
func marked(shell int, variable string) family {
	known := map[int]bool{shell: true}
	session, _ := unix.Getsid(0) // it cannot fail for this process
	hasMark := func(id int) bool {
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", id)) // that of another user is not readable
		return bytes.Contains(environment, []byte(variable))
	}
	return func() (running []int) {
		all := processes()
		if all == nil {
			return ifRunning(shell)
		}
		found := map[int]bool{}
		for before := -1; before < len(found); {
			before = len(found)
			for _, p := range all {
				if !found[p.id] && p.session == session && (known[p.id] || known[p.parent] || hasMark(p.id)) {
					known[p.id], found[p.id] = true, true
					running = append(running, p.id)
				}
			}
		}
		return running
	}
}

// await reports whether all processes have ended before ctx.
func (f family) await(ctx context.Context) bool {
	for len(f()) > 0 {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(50 * time.Millisecond):
		}
	}
	return true
}

func (f family) end() {
	for _, number := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		for _, target := range f() {
			_ = syscall.Kill(target, number) // it may have ended
		}
		ctx, cancel := context.WithTimeout(context.Background(), endGrace)
		f.await(ctx)
		cancel()
	}
}

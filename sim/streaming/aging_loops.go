package streaming

import (
	"context"
	"maps"
	"path"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"understudy/internal/streaming/background"
)

// The census sees only what a broker's fields lead to, and what the simulator runs. A loop can escape it in both ways, so each
// one has to be in sight, or on a list.

// unsimulated are the loops that a stepped runner does not run, by their owners.
var unsimulated = regexp.MustCompile(`^(` + strings.Join([]string{
	`broker\.Broker`, `replication\.hosted`, // they keep nothing
	`acl\.\w+`, `zkmode\.\w+`, `registry\.\w+`, // they follow znodes, and keep what those have
	`balancer\.\w+`, `witness\.trials`, `cruisecontrol\.Reporter`, // they keep an entry for each broker or move
	`leftover\.Sweeper`, `repair\.Repairer`, // they keep an entry for each such log
}, "|") + `)$`)

// loopOwners counts the loops of a process by the type whose method each one is, or is written in.
type loopOwners struct{ running, skipped map[string]int }

// countingRunner fills a loopOwners.
type countingRunner struct {
	background.Runner
	owners *loopOwners
}

func newLoopOwners() *loopOwners { return &loopOwners{map[string]int{}, map[string]int{}} }

func (r countingRunner) Go(run func(context.Context)) {
	owner := receiverOf(run)
	r.Runner.Go(func(ctx context.Context) {
		r.owners.running[owner]++
		run(ctx)
		r.owners.running[owner]--
	})
}

func (r countingRunner) Loop(run func(context.Context)) { r.owners.skipped[receiverOf(run)]++ }

var methodName = regexp.MustCompile(`^(\w+\.)\(\*(\w+)`)

// receiverOf returns a name as typeName does, or only the package's: a closure or a generic method shows no receiver.
func receiverOf(run func(context.Context)) string {
	name := path.Base(runtime.FuncForPC(reflect.ValueOf(run).Pointer()).Name())
	if parts := methodName.FindStringSubmatch(name); parts != nil {
		return parts[1] + parts[2]
	}
	name, _, _ = strings.Cut(name, ".")
	return name
}

// typeName returns "package.Type".
func typeName(t reflect.Type) string {
	name, _, _ := strings.Cut(t.String(), "[")
	return name
}

// unseen returns the owners of loops whose memory a census has not measured.
func (o *loopOwners) unseen(reached map[string]bool) (owners []string) {
	for _, owner := range slices.Sorted(maps.Keys(o.running)) {
		if o.running[owner] > 0 && !reached[owner] {
			owners = append(owners, owner+", to which no field of the broker leads")
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(o.skipped)) {
		if !unsimulated.MatchString(owner) {
			owners = append(owners, owner+", which runs by Runner.Loop; use Runner.Go, or add it to unsimulated")
		}
	}
	return owners
}

// Package invariant reports a state that the code takes for impossible. A server logs an error and continues, because
// a stop would turn a small bug into an outage. This project's own tests and benchmarks end instead.
//
// The caller compares, and calls Report only after a violation. So an assertion that holds costs a comparison.
package invariant

import (
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
)

// Message is that of each line in the log. The simulator and package fleet look for it.
const Message = "an invariant is broken; this is a bug, please report it"

// Reporter counts the violations of each invariant. The zero value is ready, and safe for concurrent use.
type Reporter struct {
	mu     sync.Mutex
	counts map[string]int
}

// Report takes an invariant such as "high watermark <= log end", the values of its two sides, and attributes of slog
// that say whose they are.
func (r *Reporter) Report(logger *slog.Logger, invariant string, left, right any, whose ...any) {
	attributes := append([]any{"invariant", invariant, "left", left, "right", right}, whose...)
	r.log(logger, invariant, attributes)
	FailCheck(fmt.Sprint(Message, " ", attributes))
}

// log writes the 1st, 10th, 100th … violation of an invariant: one bug can break it in each append of each partition.
func (r *Reporter) log(logger *slog.Logger, invariant string, attributes []any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	r.counts[invariant]++
	count := r.counts[invariant]
	if strings.TrimRight(strconv.Itoa(count), "0") == "1" {
		logger.Error(Message, append(attributes, "times", count)...)
	}
}

// FailCheck ends the process if it is one of this project's checks. It does not panic: a broker recovers from the
// panic of a request's handler, and the test could still pass.
func FailCheck(violation string) {
	program, known := debug.ReadBuildInfo()
	module, _, _ := strings.Cut(reflect.TypeFor[Reporter]().PkgPath(), "/internal/")
	if known && isCheck(module, program.Path) {
		fmt.Fprintf(os.Stderr, "%s\n\n%s", violation, debug.Stack())
		os.Exit(1)
	}
}

// isCheck reports whether a main package is a test or a benchmark of a module. The tests of other modules are not: a
// server in them is the product. Nor are the simulator's, which reads the log, so that it can name the seed.
func isCheck(module, program string) bool {
	pkg, isTest := strings.CutSuffix(program, ".test")
	folder, isOurs := strings.CutPrefix(pkg+"/", module+"/")
	top, _, _ := strings.Cut(folder, "/")
	switch {
	case !isOurs, top == "sim":
		return false
	case top == "bench", top == "interop":
		return true
	default:
		return isTest
	}
}

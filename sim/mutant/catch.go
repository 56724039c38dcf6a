package mutant

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Bug is a planted bug. The name says what is wrong.
type Bug struct {
	Name    string
	Edits   []Edit
	Proves  []string // at least one invariant; the bug breaks each when all others are muted
	Because string   // why it is a bug
}

// isIn reports whether the bug changes a file of a folder.
func (b Bug) isIn(folder string) bool {
	return slices.ContainsFunc(b.Edits, func(e Edit) bool { return path.Dir(e.File) == path.Clean(folder) })
}

// List is the planted bugs of one simulated world.
type List struct {
	Package  string // the folder in sim that checks the invariants
	World    string
	Bugs     []Bug
	Unproved []string // invariants that no known bug breaks
	// Deep bugs prove how far a world searches. Other bugs prove their invariants, too.
	Deep bool
}

const (
	// seedsUsual is how many seeds a search tries; seedsVariable changes that.
	seedsUsual    = 400
	seedsVariable = "SIM_MUTATION_SEEDS"
	// deepSearch is how many times as many a deep bug gets.
	deepSearch = 50
	// fromVariable is the first seed, instead of 1. Then the file of seeds is not read.
	fromVariable = "SIM_MUTATION_FROM"
	// writeVariable has the file of seeds updated.
	writeVariable = "SIM_MUTATION_WRITE"
	// foldersVariable lists folders. If it is set, only the bugs in them are hunted.
	foldersVariable = "SIM_MUTATION_FOLDERS"
	// runTimeout is several times what a thousand seeds take on one processor.
	runTimeout = 20 * time.Minute
)

var (
	failureLine   = regexp.MustCompile(`(?m)^seed (\d+) commit \S+: ([a-z0-9-]+): (.*)$`)
	invariantCall = regexp.MustCompile(`\.Fail\("([a-z0-9-]+)"`)
)

// Catch plants the bugs into the module at root, and fails for each one that is not caught. It tries
// several at a time, each in a process of its own.
//
// The file seen has the seed that caught each bug last. That seed is tried first. Every change of the
// product or the simulator can give it another meaning, so a search comes next.
func Catch(t *testing.T, root, seen string, lists ...List) {
	absolute, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	var bugs []Bug
	for _, list := range lists {
		bugs = append(bugs, list.Bugs...)
	}
	hunts := huntsOf(t, absolute, lists)
	overlay, program := plant(t, absolute, bugs), filepath.Join(t.TempDir(), "sim.exe")
	c := &catcher{
		from: number(t, fromVariable, 1), seeds: number(t, seedsVariable, seedsUsual), known: readSeeds(t, seen),
		program: program, build: sync.OnceValue(func() error { return build(absolute, overlay, program) }),
	}
	if os.Getenv(writeVariable) != "" {
		t.Cleanup(func() { c.writeSeeds(t, seen, hunts) }) // after the last bug
	}
	folders, limited := os.LookupEnv(foldersVariable)
	for _, h := range hunts {
		if limited && !slices.ContainsFunc(strings.Fields(folders), h.bug.isIn) {
			continue
		}
		t.Run(h.name(), func(t *testing.T) {
			t.Parallel()
			c.pursue(t, h)
		})
	}
}

// number reads a number from the environment.
func number(t *testing.T, variable string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

type catcher struct {
	program     string       // the simulator with all bugs, or a package's tests
	dir         string       // in which it runs; "": the present one
	build       func() error // makes program, once
	from, seeds uint64

	mu    sync.Mutex
	known map[string]uint64 // seeds, by the name of the hunt
}

// hunt is the search for a seed with which a bug breaks an invariant.
type hunt struct {
	deep             bool
	world, invariant string
	bug              Bug
}

func (h hunt) name() string {
	if h.deep {
		return h.world + "/" + strings.ReplaceAll(h.bug.Name, " ", "-")
	}
	return h.world + "/" + h.invariant
}

type catch struct {
	seed            uint64
	invariant, text string
}

// huntsOf fails unless each invariant has exactly one bug that is not deep, and each bug an invariant.
func huntsOf(t *testing.T, root string, lists []List) (hunts []hunt) {
	unproved, named := map[string]bool{}, map[string]bool{}
	for _, list := range lists {
		for _, invariant := range invariants(t, filepath.Join(root, "sim", list.Package)) {
			unproved[list.Package+"/"+invariant] = true
		}
	}
	for _, list := range lists {
		for _, invariant := range list.Unproved {
			delete(unproved, list.Package+"/"+invariant)
		}
		for _, bug := range list.Bugs {
			if named[bug.Name] || len(bug.Proves) == 0 {
				t.Errorf("%q needs a name of its own, and an invariant that it proves", bug.Name)
			}
			named[bug.Name] = true
			for _, invariant := range bug.Proves {
				if !unproved[list.Package+"/"+invariant] && !list.Deep {
					t.Errorf("%q: sim/%s has no invariant %s, or another bug proves it", bug.Name, list.Package, invariant)
				}
				delete(unproved, list.Package+"/"+invariant)
				hunts = append(hunts, hunt{list.Deep, list.World, invariant, bug})
			}
		}
	}
	if len(unproved) > 0 {
		t.Errorf("no planted bug proves %v", slices.Sorted(maps.Keys(unproved)))
	}
	return hunts
}

// invariants returns the names of those that a world's source checks.
func invariants(t *testing.T, folder string) (names []string) {
	files, _ := filepath.Glob(filepath.Join(folder, "*.go")) // the pattern is valid
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, call := range invariantCall.FindAllSubmatch(source, -1) {
			names = append(names, string(call[1]))
		}
	}
	return names
}

// pursue fails unless the bug is caught.
func (c *catcher) pursue(t *testing.T, h hunt) {
	seeds := c.seeds
	if h.deep {
		seeds *= deepSearch
	}
	if err := c.build(); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	last := c.known[h.name()]
	c.mu.Unlock()
	found, ok := catch{}, false
	if last > 0 && os.Getenv(fromVariable) == "" {
		found, ok = c.search(t, h, last, 1)
	}
	if !ok {
		found, ok = c.search(t, h, c.from, seeds)
	}
	if !ok {
		t.Fatalf("%q is not caught (%s): plant a blunter bug, or try more than %d seeds with %s and %s=1",
			h.bug.Name, h.bug.Because, seeds, seedsVariable, writeVariable)
	}
	t.Logf("caught with seed %d: %s", found.seed, found.text)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known[h.name()] = found.seed
}

// build compiles the simulator with the bugs of an overlay.
func build(root, overlay, program string) error {
	command := exec.Command("go", "build", "-ldflags=-s -w", "-buildvcs=false", "-overlay", overlay, "-o", program, "./sim")
	command.Dir = root
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("the mutants do not compile: %w\n%s", err, out)
	}
	return nil
}

// run runs the program with the bug of a name. failed reports its exit status.
func (c *catcher) run(t *testing.T, bug string, arguments ...string) (out string, failed bool) {
	t.Helper()
	bounded, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	command := exec.CommandContext(bounded, c.program, arguments...)
	command.Dir = c.dir
	command.Env = append(os.Environ(), variable+"="+bug, "GOGC=400") // there is memory, and little time
	text, err := command.CombinedOutput()
	if bounded.Err() != nil {
		t.Fatalf("no result in %v", runTimeout)
	}
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return string(text), err != nil
}

// search runs seeds until one catches the bug. A panic or a run that does not end cannot be muted, and proves no
// other invariant.
func (c *catcher) search(t *testing.T, h hunt, from, count uint64) (found catch, ok bool) {
	t.Helper()
	for end := from + count; from < end; from = found.seed + 1 {
		if found, ok = c.simulate(t, h, from, end-from); !ok || found.invariant == h.invariant {
			return found, ok
		}
	}
	return catch{}, false
}

// simulate runs seeds with a bug until one fails.
func (c *catcher) simulate(t *testing.T, h hunt, from, count uint64) (found catch, ok bool) {
	t.Helper()
	out, failed := c.run(t, h.bug.Name, "-world", h.world, "-only", h.invariant, "-workers", "1",
		"-from", strconv.FormatUint(from, 10), "-seeds", strconv.FormatUint(count, 10))
	line := failureLine.FindStringSubmatch(out)
	if line == nil {
		if failed && !strings.Contains(out, "too many early ends") {
			t.Fatalf("unexpected output:\n%s", out)
		}
		return catch{}, false
	}
	seed, err := strconv.ParseUint(line[1], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return catch{seed, line[2], line[3]}, true
}

// readSeeds reads lines of a hunt's name and a seed.
func readSeeds(t *testing.T, path string) map[string]uint64 {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Logf("no seed is known: %v", err)
	}
	known := map[string]uint64{}
	for line := range strings.Lines(string(data)) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		if seed, err := strconv.ParseUint(number, 10, 64); err == nil {
			known[name] = seed
		}
	}
	return known
}

// writeSeeds writes the seeds for the next time. Hunts that have not run keep theirs.
func (c *catcher) writeSeeds(t *testing.T, path string, hunts []hunt) {
	t.Helper()
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.known)) {
		if slices.ContainsFunc(hunts, func(h hunt) bool { return h.name() == name }) {
			fmt.Fprintf(&out, "%s %d\n", name, c.known[name])
		}
	}
	write(t, path, []byte(out.String()))
}

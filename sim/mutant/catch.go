package mutant

import (
	"cmp"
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

// Bug is a planted bug. The name says what is wrong. It needs Caught, Test, or both.
type Bug struct {
	Name    string
	Edits   []Edit
	Caught  []string // the invariants that may find it; nil: the simulator does not try
	Test    string   // a test that fails with it: its folder in the module, a dot, and its name
	Because string   // why it is a bug
}

// concerns reports whether a folder has the bug, its test, or a part of the simulator.
func (b Bug) concerns(folder string) bool {
	folder = path.Clean(folder)
	return strings.HasPrefix(folder+"/", "sim/") || strings.HasPrefix(b.Test, folder+".") ||
		slices.ContainsFunc(b.Edits, func(e Edit) bool { return path.Dir(e.File) == folder })
}

// List is the planted bugs of one simulated world.
type List struct {
	World string
	Bugs  []Bug
	// Proofs shows that each invariant of the world can fail. It has the name of a bug that breaks the
	// invariant if all others are muted, or "" if none is known.
	Proofs map[string]string
	// Variants names the world for each invariant that only a variant of this one checks.
	Variants map[string]string
}

const (
	// seedsUsual is how many seeds a search tries; seedsVariable changes that.
	seedsUsual    = 400
	seedsVariable = "SIM_MUTATION_SEEDS"
	// fromVariable is the first seed, instead of 1. Then the file of seeds is not read.
	fromVariable = "SIM_MUTATION_FROM"
	// writeVariable has the file of seeds updated.
	writeVariable = "SIM_MUTATION_WRITE"
	// foldersVariable lists the packages that have changed. If it is set, only the bugs that they concern are hunted.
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
// product or the simulator can give it another meaning, so the bug's test comes next, and then a search.
func Catch(t *testing.T, root, seen string, lists ...List) {
	absolute, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	c := &catcher{
		root: absolute, dir: t.TempDir(), from: number(t, fromVariable, 1), seeds: number(t, seedsVariable, seedsUsual),
		programs: map[string]func() (string, error){}, known: readSeeds(t, seen),
	}
	var hunts []hunt
	for _, list := range lists {
		hunts = append(hunts, c.add(t, list)...)
	}
	for _, list := range lists { // after all bugs: one of another world may do
		hunts = append(hunts, c.proofs(t, list)...)
	}
	c.overlay = plant(t, absolute, c.bugs)
	if os.Getenv(writeVariable) != "" {
		t.Cleanup(func() { c.writeSeeds(t, seen, hunts) }) // after the last bug
	}
	chosen := slices.Clone(hunts)
	if folders, limited := os.LookupEnv(foldersVariable); limited {
		chosen = slices.DeleteFunc(chosen, func(h hunt) bool {
			return !slices.ContainsFunc(strings.Fields(folders), c.bugs[h.bug].concerns)
		})
	}
	t.Logf("%d of %d hunts", len(chosen), len(hunts))
	for _, h := range chosen {
		t.Run(strings.ReplaceAll(h.name, " ", "-"), func(t *testing.T) {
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
	root, dir, overlay string
	bugs               []Bug // of all lists
	from, seeds        uint64
	tried              sync.Map // the tests that have run without a bug

	mu       sync.Mutex
	programs map[string]func() (path string, err error) // by folder
	known    map[string]catch                           // by the name of the hunt
}

// hunt is the search for one bug: by any means, or by one invariant alone.
type hunt struct {
	name, world string
	bug         int
	only        string
}

type catch struct {
	seed            uint64
	invariant, text string
}

func (c *catcher) find(name string) int {
	return slices.IndexFunc(c.bugs, func(b Bug) bool { return b.Name == name })
}

// add returns the hunts for the bugs of a list.
func (c *catcher) add(t *testing.T, list List) (hunts []hunt) {
	for _, bug := range list.Bugs {
		if c.find(bug.Name) >= 0 {
			t.Fatalf("two bugs have the name %q", bug.Name)
		}
		hunts, c.bugs = append(hunts, hunt{name: bug.Name, world: list.World, bug: len(c.bugs)}), append(c.bugs, bug)
	}
	return hunts
}

// proofs returns the hunts for the invariants of a list's world.
func (c *catcher) proofs(t *testing.T, list List) (hunts []hunt) {
	for _, invariant := range invariants(t, filepath.Join(c.root, "sim", list.World)) {
		switch name, listed := list.Proofs[invariant]; {
		case !listed || name != "" && c.find(name) < 0:
			t.Errorf("%s: Proofs names no bug that breaks the invariant %s", list.World, invariant)
		case name == "":
			t.Logf("%s: no bug is known that breaks the invariant %s", list.World, invariant)
		default:
			world := cmp.Or(list.Variants[invariant], list.World)
			hunts = append(hunts, hunt{"invariant " + invariant + " of " + world, world, c.find(name), invariant})
		}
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
	slices.Sort(names)
	return slices.Compact(names)
}

// pursue fails unless the bug is caught.
func (c *catcher) pursue(t *testing.T, h hunt) {
	bug := &c.bugs[h.bug]
	simulated := bug.Caught != nil || h.only != ""
	c.mu.Lock()
	last := c.known[h.name].seed
	delete(c.known, h.name)
	c.mu.Unlock()
	found, ok := catch{}, false
	if simulated && last > 0 && os.Getenv(fromVariable) == "" {
		found, ok = c.search(t, h, last, 1)
	}
	if !ok && h.only == "" && bug.Test != "" {
		c.test(t, h)
		return
	}
	if !ok && simulated {
		found, ok = c.search(t, h, c.from, c.seeds)
	}
	if !ok {
		t.Fatalf("%q is not caught (%s): name a test that fails with it, or try more than %d seeds with %s and %s=1",
			bug.Name, bug.Because, c.seeds, seedsVariable, writeVariable)
	}
	if h.only == "" && !slices.Contains(bug.Caught, found.invariant) {
		t.Errorf("caught by %s instead of one of %v: %s", found.invariant, bug.Caught, found.text)
	}
	t.Logf("caught by %s, seed %d: %s", found.invariant, found.seed, found.text)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known[h.name] = found
}

// program builds the program in a folder, or its tests, once.
func (c *catcher) program(t *testing.T, folder string, verb ...string) string {
	t.Helper()
	c.mu.Lock()
	if c.programs[folder] == nil {
		path := filepath.Join(c.dir, strconv.Itoa(len(c.programs))+".exe")
		c.programs[folder] = sync.OnceValues(func() (string, error) {
			flags := []string{"-ldflags=-s -w", "-buildvcs=false", "-overlay", c.overlay, "-o", path, "./" + folder}
			words := yielding(slices.Concat([]string{"go"}, verb, flags)...)
			command := exec.Command(words[0], words[1:]...)
			command.Dir = c.root
			if out, err := command.CombinedOutput(); err != nil {
				return "", fmt.Errorf("the mutants do not compile: %w\n%s", err, out)
			}
			return path, nil
		})
	}
	build := c.programs[folder]
	c.mu.Unlock()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// yielding gives a command that only computes a low priority, so that it delays no test that has timeouts.
func yielding(words ...string) []string {
	if nice, err := exec.LookPath("nice"); err == nil {
		return append([]string{nice}, words...)
	}
	return words
}

// run runs a program with the bug of a name; "" is none. failed reports its exit status.
func (c *catcher) run(t *testing.T, bug, folder string, words ...string) (out string, failed bool) {
	t.Helper()
	bounded, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	command := exec.CommandContext(bounded, words[0], words[1:]...)
	command.Dir = filepath.Join(c.root, folder)
	command.Env = append(os.Environ(), variable+"="+bug, "UNDERSTUDY_TEST=slow", "GOGC=400") // there is memory, and little time
	text, err := command.CombinedOutput()
	if bounded.Err() != nil {
		t.Fatalf("no result in %v", runTimeout)
	}
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return string(text), err != nil
}

// test fails unless the bug's test fails with the bug, and passes without it.
func (c *catcher) test(t *testing.T, h hunt) {
	bug := &c.bugs[h.bug]
	folder, name, _ := strings.Cut(bug.Test, ".")
	program := c.program(t, folder, "test", "-c", "-vet=off")
	words := []string{program, "-test.run", "^" + name + "$", "-test.failfast", "-test.timeout", "2m"}
	if _, tried := c.tried.LoadOrStore(bug.Test, true); !tried {
		if out, failed := c.run(t, "", folder, words...); failed {
			t.Fatalf("%s fails without the bug:\n%s", bug.Test, out)
		}
	}
	if out, failed := c.run(t, bug.Name, folder, words...); !failed {
		t.Fatalf("%s passes with the bug (%s):\n%s", bug.Test, bug.Because, out)
	}
	t.Logf("caught by %s", bug.Test)
}

// search runs seeds until one catches the bug. A panic or a run that does not end cannot be muted, and proves no
// other invariant.
func (c *catcher) search(t *testing.T, h hunt, from, count uint64) (found catch, ok bool) {
	t.Helper()
	for end := from + count; from < end; from = found.seed + 1 {
		if found, ok = c.simulate(t, h, from, end-from); !ok || h.only == "" || found.invariant == h.only {
			return found, ok
		}
	}
	return catch{}, false
}

// simulate runs seeds with a bug until one fails.
func (c *catcher) simulate(t *testing.T, h hunt, from, count uint64) (found catch, ok bool) {
	t.Helper()
	words := yielding(c.program(t, "sim", "build"), "-world", h.world, "-only", h.only, "-workers", "1",
		"-from", strconv.FormatUint(from, 10), "-seeds", strconv.FormatUint(count, 10))
	out, failed := c.run(t, c.bugs[h.bug].Name, "sim", words...)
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

// readSeeds reads lines of a seed, an invariant and the name of a hunt.
func readSeeds(t *testing.T, path string) map[string]catch {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Logf("no seed is known: %v", err)
	}
	known := map[string]catch{}
	for line := range strings.Lines(string(data)) {
		number, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		invariant, name, _ := strings.Cut(rest, " ")
		if seed, err := strconv.ParseUint(number, 10, 64); err == nil {
			known[name] = catch{seed: seed, invariant: invariant}
		}
	}
	return known
}

// writeSeeds writes the seeds for the next time. Hunts that have not run keep theirs.
func (c *catcher) writeSeeds(t *testing.T, path string, hunts []hunt) {
	t.Helper()
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.known)) {
		if slices.ContainsFunc(hunts, func(h hunt) bool { return h.name == name }) {
			fmt.Fprintf(&out, "%d %s %s\n", c.known[name].seed, c.known[name].invariant, name)
		}
	}
	write(t, path, []byte(out.String()))
}

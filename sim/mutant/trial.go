package mutant

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Trial shows that named checks fail with planted bugs, and only with them. The check of a bug is its first Proves: a test
// of the product, or WORLD/INVARIANT for a world of sim/streaming.
type Trial struct {
	root, overlay string
	bugs          []Bug
	folders       map[string]string // of the tests, by their names
}

// trialSeeds is how many seeds of a world may pass before one has to fail.
var trialSeeds = map[string]uint64{"guarantees": 120, "streaming": seedsUsual, "sequences": 5000, "sickness": 66, "false-alarms": 24}

// NewTrial fails unless the texts of all edits, and all checks, exist in the module at root. It compiles nothing.
func NewTrial(t *testing.T, root string, bugs []Bug) *Trial {
	absolute, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	trial := &Trial{root: absolute, overlay: plant(t, absolute, bugs), bugs: bugs, folders: map[string]string{}}
	known, tests := invariants(t, filepath.Join(absolute, "sim", "streaming")), testFiles(t, absolute)
	for _, bug := range bugs {
		check := bug.Proves[0]
		if world, invariant, simulated := strings.Cut(check, "/"); simulated {
			if trialSeeds[world] == 0 || !slices.Contains(known, invariant) {
				t.Errorf("%s: the simulator has no check %s", bug.Name, check)
			}
			continue
		}
		var folders []string
		for file, source := range tests {
			if strings.Contains(source, "\nfunc "+check+"(") {
				folders = append(folders, path.Dir(file))
			}
		}
		if len(folders) != 1 {
			t.Fatalf("%s: %s must be in one package, and is in %v", bug.Name, check, folders)
		}
		trial.folders[check] = folders[0]
	}
	return trial
}

// testFiles returns the sources of the product's tests, by their paths in the module.
func testFiles(t *testing.T, root string) map[string]string {
	sources, module := map[string]string{}, os.DirFS(root)
	for _, top := range []string{"cmd", "internal"} {
		err := fs.WalkDir(module, top, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(file, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(module, file)
			sources[file] = string(source)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return sources
}

// Run builds the simulator and the tests once, with all bugs. It then runs each check with its bug, and without any.
func (trial *Trial) Run(t *testing.T) {
	programs := t.TempDir()
	simulator := &catcher{program: filepath.Join(programs, "sim.exe")}
	if err := build(trial.root, trial.overlay, simulator.program); err != nil {
		t.Fatal(err)
	}
	compile := exec.Command("go", "test", "-c", "-vet=off", "-overlay", trial.overlay, "-o", programs)
	compile.Dir = trial.root
	for _, folder := range trial.folders {
		compile.Args = append(compile.Args, "./"+folder)
	}
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("the tests do not compile: %v\n%s", err, out)
	}
	for _, bug := range trial.bugs {
		t.Run(bug.Name, func(t *testing.T) {
			t.Parallel()
			if folder, isTest := trial.folders[bug.Proves[0]]; isTest {
				tests := &catcher{program: filepath.Join(programs, path.Base(folder)+".test"), dir: filepath.Join(trial.root, folder)}
				tests.tryTest(t, bug)
			} else {
				simulator.tryWorld(t, bug)
			}
		})
	}
}

func (c *catcher) tryTest(t *testing.T, bug Bug) {
	test := bug.Proves[0]
	arguments := []string{"-test.v", "-test.failfast", "-test.run", "^" + test + "$"}
	if out, _ := c.run(t, "", arguments...); !strings.Contains(out, "--- PASS: "+test+" ") {
		t.Fatalf("%s does not pass with the product as it is:\n%s", test, out)
	}
	if out, _ := c.run(t, bug.Name, arguments...); !strings.Contains(out, "--- FAIL: "+test+" ") {
		t.Errorf("%s does not notice the change:\n%s", test, out)
	}
}

func (c *catcher) tryWorld(t *testing.T, bug Bug) {
	world, invariant, _ := strings.Cut(bug.Proves[0], "/")
	found, ok := c.search(t, hunt{world: world, invariant: invariant, bug: bug}, 1, trialSeeds[world])
	if !ok {
		t.Fatalf("%s does not notice the change in %d seeds", bug.Proves[0], trialSeeds[world])
	}
	t.Logf("seed %d: %s", found.seed, found.text)
	if also, fails := c.simulate(t, hunt{world: world, invariant: invariant}, found.seed, 1); fails {
		t.Errorf("the seed also fails with the product as it is: %s", also.text)
	}
}

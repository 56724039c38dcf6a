package house

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// impureFunction matches the functions that read the clock, wait, start a goroutine, or ask the system.
var impureFunction = regexp.MustCompile(`^(time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)` +
	`|context\.(WithTimeout|WithDeadline|AfterFunc)\w*|(os|net|syscall|crypto/rand)\.\w+` +
	`|math/rand(/v2)?\.(N|(Int|Uint|Float|Perm|Shuffle|Norm|Exp|Read)\w*)|\(\*\S+Group\)\.Go|.*/background\..*)$`)

// anyOrder marks a loop over a map whose order does not affect the result. The reason follows it.
const anyOrder = "// any order: "

// TestDeterministicPackages checks that these packages depend on their arguments alone. The
// simulator relies on this to repeat a run from its seed, and an ensemble to have the same tree on
// all members.
func TestDeterministicPackages(t *testing.T) {
	packages := append([]string{controller}, deterministic...)
	from := newImporter(t, packages)
	for _, p := range list(t, packages...) {
		source := map[string]string{}
		for _, name := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			source[filepath.Join(p.Dir, name)] = string(text)
		}
		for _, found := range check(t, from, source) {
			inShell := slices.Contains(controllerShell, filepath.Base(found.at.Filename))
			if p.ImportPath != controller || !inShell && found.what != mapOrder {
				t.Errorf("%s: %s", found.at, found.what)
			}
		}
	}
}

// The controller's core shares a package with its shell, which has these files. The order of the core's maps is
// left to the simulator, which compares two runs of a seed.
const controller = streaming + "controller"

var controllerShell = []string{"api.go", "candidate.go", "channel.go", "drain.go", "flush.go", "incumbent.go", "recorder.go", "shell.go", "unreachable.go"}

func TestIndeterminateCodeIsFound(t *testing.T) {
	from := newImporter(t, []string{"context", "math/rand/v2", "os", "time"})
	for code, want := range map[string]int{
		"_ = time.Unix(1, 0).After(time.Time{})": 0,
		"_ = rand.New(rand.NewPCG(1, 2)).Int()":  0,
		"now := time.Now; _ = now":               1,
		"time.Sleep(1)":                          1,
		"context.WithTimeout(nil, 1)":            1,
		"_ = rand.Int()":                         1,
		"_ = os.Getpid()":                        1,
		"go func() {}()":                         1,
		"new(sync.WaitGroup).Go(nil)":            1,
		"select {}":                              1,
		"for range map[int]int{} {}":             1,
	} {
		text := `package p; import ("context"; "math/rand/v2"; "os"; "sync"; "time")
			var (_ context.Context; _ rand.Rand; _ os.FileMode; _ sync.Mutex; _ time.Time)
			func _() { ` + code + " }"
		if found := check(t, from, map[string]string{"p.go": text}); len(found) != want {
			t.Errorf("%s: found %v", code, found)
		}
	}
}

type finding struct {
	at   token.Position
	what string
}

// check returns the indeterminate code in the files of a package.
func check(t *testing.T, from types.Importer, source map[string]string) (found []finding) {
	t.Helper()
	files := token.NewFileSet()
	var parsed []*ast.File
	for path, text := range source {
		file, err := parser.ParseFile(files, path, text, 0)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, file)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	if _, err := (&types.Config{Importer: from}).Check("p", files, parsed, info); err != nil {
		t.Fatal(err)
	}
	for _, file := range parsed {
		lines := strings.Split(source[files.Position(file.Pos()).Filename], "\n")
		for node := range ast.Preorder(file) {
			at := files.Position(node.Pos())
			if what := indeterminate(node, info, lines[at.Line-1]); what != "" {
				found = append(found, finding{at, what})
			}
		}
	}
	return found
}

const mapOrder = "the order of a map must not show: sort, or say in the loop's line why it does not, with " + anyOrder

// indeterminate returns why a piece of code is not deterministic, with the remedy, or "".
func indeterminate(node ast.Node, info *types.Info, line string) string {
	switch node := node.(type) {
	case *ast.GoStmt:
		return "a deterministic package starts no goroutine: return what is to be done, and let the shell do it"
	case *ast.SelectStmt:
		return "a deterministic package waits for no channel: take an event as an argument"
	case *ast.Ident:
		if f, ok := info.Uses[node].(*types.Func); ok && impureFunction.MatchString(f.FullName()) {
			return "a deterministic package has no clock, goroutine, chance or system: take what " + f.FullName() + " gives as an argument"
		}
	case *ast.RangeStmt:
		if _, isMap := info.TypeOf(node.X).Underlying().(*types.Map); isMap && !strings.Contains(line, anyOrder) {
			return mapOrder
		}
	}
	return ""
}

// newImporter knows the types of packages and of everything they import.
func newImporter(t *testing.T, packages []string) types.Importer {
	t.Helper()
	command := exec.Command("go", append([]string{"list", "-export", "-deps", "-json=ImportPath,Export"}, packages...)...)
	command.Dir = filepath.Join("..", "..", "..")
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("go list -export: %v", err)
	}
	exports := map[string]string{}
	decoder := json.NewDecoder(strings.NewReader(string(output)))
	for {
		var p struct{ ImportPath, Export string }
		err := decoder.Decode(&p)
		if errors.Is(err, io.EOF) {
			return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
		}
		if err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
	}
}

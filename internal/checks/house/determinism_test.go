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
	"slices"
	"strings"
	"testing"
)

// The functions of package time that read the clock or wait.
var clockFunctions = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}

// anyOrder marks a loop over a map whose order does not affect the result. The reason follows it.
const anyOrder = "// any order: "

// TestDeterministicPackages checks that these packages depend on their arguments alone. The
// simulator relies on this to repeat a run from its seed, and an ensemble to have the same tree on
// all members.
func TestDeterministicPackages(t *testing.T) {
	files := token.NewFileSet()
	exports := exportData(t, deterministic)
	from := importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, p := range list(t, deterministic...) {
		var parsed []*ast.File
		source := map[string][]string{}
		for _, name := range p.GoFiles {
			path := filepath.Join(p.Dir, name)
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			file, err := parser.ParseFile(files, path, text, 0)
			if err != nil {
				t.Fatal(err)
			}
			parsed, source[path] = append(parsed, file), strings.Split(string(text), "\n")
		}
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
		if _, err := (&types.Config{Importer: from}).Check(p.ImportPath, files, parsed, info); err != nil {
			t.Fatal(err)
		}
		for _, file := range parsed {
			ast.Inspect(file, func(node ast.Node) bool {
				if node == nil {
					return false
				}
				at := files.Position(node.Pos())
				if what := indeterminate(node, info, source[at.Filename][at.Line-1]); what != "" {
					t.Errorf("%s: %s", at, what)
				}
				return true
			})
		}
	}
}

// indeterminate returns why a piece of code is not deterministic, with the remedy, or "".
func indeterminate(node ast.Node, info *types.Info, line string) string {
	switch node := node.(type) {
	case *ast.GoStmt:
		return "a deterministic package starts no goroutine: return what is to be done, and let the shell do it"
	case *ast.SelectStmt:
		return "a deterministic package waits for no channel: take an event as an argument"
	case *ast.Ident:
		if f, ok := info.Uses[node].(*types.Func); ok && f.Pkg() != nil && f.Pkg().Path() == "time" &&
			f.Signature().Recv() == nil && slices.Contains(clockFunctions, f.Name()) {
			return "a deterministic package does not read the clock: take the time as an argument"
		}
	case *ast.RangeStmt:
		if _, isMap := info.TypeOf(node.X).Underlying().(*types.Map); isMap && !strings.Contains(line, anyOrder) {
			return "the order of a map must not show: sort, or say in the loop's line why it does not, with " + anyOrder
		}
	}
	return ""
}

// exportData returns, for packages and everything they import, the files that describe their types.
func exportData(t *testing.T, packages []string) map[string]string {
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
			return exports
		}
		if err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
	}
}

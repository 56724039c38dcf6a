// Package mutant plants bugs into the product, to test whether the simulator finds them. It changes
// copies of source files, and has the build use the copies (go build -overlay). So the product
// itself has no hooks. One program contains all bugs; an environment variable selects one.
// A bug can also switch off a part of the product, to show which check misses it (Trial).
package mutant

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Edit replaces a text that occurs exactly once in the file: an expression, or whole statements.
// Several bugs may replace the same text, but edits must not overlap.
type Edit struct {
	File     string // in the module
	Old, New string
	Kind     Kind
	Type     string // of an Effect
}

// Kind is how the original text and its replacement are combined in one program.
type Kind int

// The kinds of edits.
const (
	Condition Kind = iota // a boolean expression; only one of the two is evaluated
	Value                 // another expression, without effects: both are evaluated
	Effect                // another expression, of the type Type; only one of the two is evaluated
	Statement             // statements that declare nothing for later ones
	Always                // always replaced; planted(BUG) or plantedOr(BUG, is, else) in the new text select the bug
)

// variable selects the bug by its name. With numbers, a new bug would change, and recompile, every package.
const variable = "SIM_MUTATION"

// site is a text, with its replacements for different bugs.
type site struct {
	Edit
	at     int
	places []place
}

type place struct {
	bug string
	new string
}

// plant returns the path of an overlay with all bugs, for go build. It fails if the text
// of an edit is not found: then the edit must be updated.
func plant(t *testing.T, root string, bugs []Bug) (overlay string) {
	t.Helper()
	sites := map[string][]*site{}
	for _, bug := range bugs {
		for _, e := range bug.Edits {
			at := slices.IndexFunc(sites[e.File], func(s *site) bool { return s.Old == e.Old })
			if at < 0 {
				at = len(sites[e.File])
				sites[e.File] = append(sites[e.File], &site{Edit: e})
			}
			s := sites[e.File][at]
			if s.Kind != e.Kind || s.Kind == Always && len(s.places) > 0 {
				t.Fatalf("%s: %q is edited in two ways", bug.Name, e.Old)
			}
			s.places = append(s.places, place{bug.Name, e.New})
		}
	}
	texts := map[string]string{}
	for file, edits := range sites {
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		texts[file] = mutated(t, file, string(source), edits)
		texts[path.Join(path.Dir(file), "planted.go")] = support(packageOf(string(source)))
	}
	if t.Failed() {
		t.FailNow() // after all outdated quotes were named
	}
	return writeOverlay(t, root, texts)
}

// mutated applies all edits to a file's text.
func mutated(t *testing.T, file, text string, sites []*site) string {
	t.Helper()
	for _, s := range sites {
		if n := strings.Count(text, s.Old); n != 1 {
			t.Errorf("%s has the text %d times, which the mutation %q replaces: bring the mutation up to date\n%s",
				file, n, s.places[0].bug, s.Old)
		}
		s.at = strings.Index(text, s.Old)
	}
	if t.Failed() {
		return text
	}
	slices.SortFunc(sites, func(a, b *site) int { return b.at - a.at })
	end := len(text) + 1
	for _, s := range sites {
		if s.at+len(s.Old) > end {
			t.Fatalf("%s: the edit of %q overlaps another one", file, s.Old)
		}
		end = s.at
		text = text[:s.at] + s.render() + text[s.at+len(s.Old):]
	}
	return text
}

// render is the text with its alternatives.
func (s *site) render() string {
	out := s.Old
	for _, p := range s.places {
		bug := strconv.Quote(p.bug)
		is := "planted(" + bug + ")"
		switch s.Kind {
		case Condition:
			out = fmt.Sprintf("(%s && (%s) || !%s && (%s))", is, p.new, is, out)
		case Value:
			out = fmt.Sprintf("plantedOr(%s, %s, %s)", bug, p.new, out)
		case Effect:
			out = fmt.Sprintf("func() %s {\nif %s {\nreturn %s\n}\nreturn %s\n}()", s.Type, is, p.new, out)
		case Statement:
			out = fmt.Sprintf("if %s {\n%s\n} else {\n%s\n}\n", is, p.new, out)
		case Always:
			out = strings.ReplaceAll(p.new, "BUG", bug)
		}
	}
	return out
}

func packageOf(source string) string {
	_, after, _ := strings.Cut("\n"+source, "\npackage ")
	name, _, _ := strings.Cut(after, "\n")
	return name
}

// support is a file that is added to each package with edits.
func support(name string) string {
	return "package " + name + `

import "os"

var plantedBug = os.Getenv("` + variable + `")

func planted(bug string) bool { return plantedBug == bug }

func plantedOr[T any](bug string, is, else_ T) T {
	if planted(bug) {
		return is
	}
	return else_
}
`
}

// writeOverlay stores changed and added files.
func writeOverlay(t *testing.T, root string, texts map[string]string) (path string) {
	t.Helper()
	dir := t.TempDir()
	replace := map[string]string{}
	for file, text := range texts {
		copied := filepath.Join(dir, fmt.Sprintf("mutant%d.go", len(replace)))
		write(t, copied, []byte(text))
		replace[filepath.Join(root, file)] = copied
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(dir, "overlay.json")
	write(t, path, overlay)
	return path
}

func write(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o644); err != nil {
		t.Fatal(err)
	}
}

package docs

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/platform/metric"
)

// files returns the repository's files with an ending, by path from here.
func files(t *testing.T, ending string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if name := entry.Name(); path != ".." && (strings.HasPrefix(name, ".") || name == "node_modules" || name == "bin") {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ending) {
			return nil
		}
		content, err := os.ReadFile(path)
		found[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// TestLinks checks that relative links lead to a file, and to one of its headings if they name one.
// Archives and packages have no sources, so their pages must not link to those.
func TestLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s#]*)#?([^)\s]*)\)`)
	pages := files(t, ".md")
	for path, text := range pages {
		for _, match := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(match[1], ":") {
				continue
			}
			target, anchor := filepath.Join(filepath.Dir(path), cmp.Or(match[1], filepath.Base(path))), match[2]
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s, which does not exist", path, target)
			} else if anchor != "" && !hasAnchor(pages[target], anchor) {
				t.Errorf("%s links to #%s, for which %s has no heading", path, anchor, target)
			} else if isReleased(path) && !isReleased(target) {
				t.Errorf("%s links to %s, which a release does not contain", path, target)
			}
		}
	}
}

// isReleased reports whether .ci/release puts a file into the archives and packages.
func isReleased(path string) bool {
	top, rest, _ := strings.Cut(strings.TrimPrefix(filepath.ToSlash(path), "../"), "/")
	switch top {
	case "docs":
		return !strings.HasSuffix(rest, ".go") && !strings.HasSuffix(rest, ".sh")
	case "examples":
		return !strings.HasPrefix(filepath.Base(rest), "go.")
	}
	return strings.HasSuffix(top, ".md")
}

func TestTheIndexListsEveryPage(t *testing.T) {
	pages := files(t, ".md")
	index := pages[filepath.Join("..", "docs", "README.md")]
	for path := range pages {
		name := filepath.Base(path)
		if filepath.Dir(path) == filepath.Join("..", "docs") && name != "README.md" && !strings.Contains(index, "]("+name+")") {
			t.Errorf("docs/README.md lacks %s", name)
		}
	}
}

func hasAnchor(page, anchor string) bool {
	punctuation := regexp.MustCompile(`^#+ |[^\w -]`)
	for line := range strings.Lines(strings.ToLower(page)) {
		if strings.HasPrefix(line, "#") && strings.ReplaceAll(punctuation.ReplaceAllString(line, ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// TestLogMessages checks that the program still logs the messages that log-messages.md explains.
func TestLogMessages(t *testing.T) {
	page, err := os.ReadFile("log-messages.md")
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	comment := regexp.MustCompile(`// .*`)
	for path, text := range files(t, ".go") {
		if !strings.HasSuffix(path, "_test.go") {
			source.WriteString(comment.ReplaceAllString(text, ""))
		}
	}
	program := source.String()
	quoted := regexp.MustCompile("`([^`]+)`")
	for line := range strings.Lines(string(page)) {
		cell, ok := strings.CutPrefix(line, "| `")
		if !ok {
			continue
		}
		cell, _, _ = strings.Cut("`"+cell, " | ")
		for _, match := range quoted.FindAllStringSubmatch(cell, -1) {
			if !strings.Contains(program, match[1]) {
				t.Errorf("log-messages.md explains %q, which the program does not log; correct the page", match[1])
			}
		}
	}
}

func TestPrivateTagsAndZnodesAreListed(t *testing.T) {
	page := files(t, ".md")[filepath.Join("..", "docs", "internals", "private-protocol.md")]
	private := regexp.MustCompile(`(\w+Tag) += (1\d{3,4})\b|= "(/understudy/[\w/]+)"`)
	for path, text := range files(t, ".go") {
		if !strings.HasPrefix(path, filepath.Join("..", "internal", "streaming")) || strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, match := range private.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(page, cmp.Or(match[3], match[2]+" | `"+match[1])+"`") {
				t.Errorf("private-protocol.md lacks %s of %s", match[0], path)
			}
		}
	}
}

func TestOurMetricsHaveHelp(t *testing.T) {
	name := regexp.MustCompile(`"(understudy_[a-z_]+)"`)
	uses := map[string]int{}
	for path, text := range files(t, ".go") {
		if strings.HasPrefix(path, filepath.Join("..", "internal")) && !strings.HasSuffix(path, "_test.go") {
			for _, match := range name.FindAllStringSubmatch(text, -1) {
				uses[match[1]]++
			}
		}
	}
	for name, count := range uses {
		if metric.Help(name) == "" {
			t.Errorf("internal/platform/metric/help.go lacks %s", name)
		} else if count == 1 {
			t.Errorf("internal/platform/metric/help.go explains %s, which no server has", name)
		}
	}
}

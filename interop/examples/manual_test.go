//go:build unix

package examples

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// manual is the section of one language in docs/testing.md, in a clone of this repository.
type manual struct {
	t        *testing.T
	clone    *project
	page     string
	language string // as fixtures/package names it
	version  string // known after the build
}

// newClone copies the repository's files, with changes that are not committed. Its version ends in +dirty, as no release's does.
func newClone(t *testing.T) *project {
	longtest.Require(t)
	top, err := filepath.Abs("../..")
	must.NoError(t, err)
	clone := &project{t: t, folder: t.TempDir(), environment: append(os.Environ(), "TOP="+top)}
	clone.run(`(cd "$TOP" && git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T -) | tar -x
		git init -q && git add . && git -c user.name=test -c user.email=test@example.org commit -qm copy && touch changed`)
	return clone
}

func newManual(t *testing.T, clone *project, language string) *manual {
	page := harness.ReadFile(t, filepath.Join(clone.folder, "docs/testing.md"))
	return &manual{t: t, clone: clone, page: page, language: language}
}

// all returns the first group of each match, with the version and this machine's platform filled in.
func (m *manual) all(text, pattern string) (found []string) {
	m.t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		filled := regexp.MustCompile(`\bV\b`).ReplaceAllLiteralString(match[1], m.version)
		found = append(found, strings.ReplaceAll(filled, "linux-x86_64", classifier))
	}
	if len(found) == 0 {
		m.t.Fatal("the manual has nothing like", pattern)
	}
	return found
}

var classifier = strings.NewReplacer("darwin", "osx", "amd64", "x86_64", "arm64", "aarch_64").Replace(runtime.GOOS + "-" + runtime.GOARCH)

// commands returns the indented lines of the language's section: those that build, and those that install.
func (m *manual) commands() (build, install string) {
	section := m.all(m.page, `(?is)\n## (`+m.language+`\b.*?)\n## `)[0]
	prose := regexp.MustCompile("(?s)```.*?```").ReplaceAllString(section, "")
	blocks := m.all(prose, `\n\n((?:    .*\n)+)`)
	if len(blocks) != 2 {
		m.t.Fatalf("this test runs two blocks of commands, but the manual has %q", blocks)
	}
	return blocks[0], blocks[1]
}

func (m *manual) code(language string) []string {
	return m.all(m.page, "(?s)```"+language+"\n(.*?)```")
}

// example returns the command for a folder of examples.
func (m *manual) example(folder string) string {
	return m.all(m.page, `\(\.\./examples/`+folder+"\\).*\\| `(.*)` \\|")[0]
}

// addCode writes each block of a language into a file of a project. The name has a %d.
func (m *manual) addCode(p *project, language, name string) {
	for i, block := range m.code(language) {
		harness.WriteFile(m.t, p.folder, fmt.Sprintf(name, i), block)
	}
}

// build runs the manual's command without the tools of the other languages, and without those that macOS lacks.
func (m *manual) build() {
	lacking := []string{"sha256sum", "realpath", "timeout", "nproc", "tac"}
	for language, tools := range map[string][]string{"python": {"python3"}, "node": {"node", "npm"}, "java": {"java", "javac", "mvn"}} {
		if language != m.language {
			lacking = append(lacking, tools...)
		}
	}
	first := failing(m.t, lacking...)
	const install = "#!/bin/sh\ncase \" $* \" in *' -D '*) exit 64 ;; esac\nexec /usr/bin/install \"$@\"\n"
	must.NoError(m.t, os.WriteFile(filepath.Join(first, "install"), []byte(install), 0o755))
	build, _ := m.commands()
	output := m.clone.run("PATH='"+first+"':$PATH\n"+build, "V is ")
	m.version = m.all(output, `V is (\S+)`)[0]
}

// install runs the manual's lines in a project. Those for Maven run in the clone.
func (m *manual) install(p *project) {
	if p != m.clone {
		p.add(filepath.Join(m.clone.folder, "dist"), "dist")
	}
	_, install := m.commands()
	p.runWithoutRegistry(install)
}

// runWithoutRegistry fails the test if pip, npm or Maven ask for one of our names.
func (p *project) runWithoutRegistry(lines string, texts ...string) {
	p.t.Helper()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/npm" && r.URL.Path != "/pip/" { // they look for newer versions of themselves
			p.t.Errorf("%s: the registry was asked for %s", lines, r.URL)
		}
		http.NotFound(w, r)
	}))
	defer registry.Close()
	// A path that npm takes for a repository makes it call git.
	variables := fmt.Sprintf("export PIP_INDEX_URL=%[1]s npm_config_registry=%[1]s npm_config_git=false npm_config_cache='%s'\n", registry.URL, p.t.TempDir())
	output := p.run(variables+lines, texts...)
	if asked := regexp.MustCompile(`Downloading .*/understudy/.*`).FindString(output); asked != "" {
		p.t.Error(lines, asked)
	}
}

package house

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"understudy/internal/checks/must"
)

// matches returns the matches of a pattern in a file of the repository's top folder.
func matches(t *testing.T, file, pattern string) [][]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", file))
	must.NoError(t, err)
	return regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(string(text), -1)
}

// Go raises a user's modules to the versions that ours requires. That must not change the client that they test.
func TestModuleRequiresOnlyWhatTheProductLinks(t *testing.T) {
	required := map[string]string{}
	for _, match := range matches(t, "go.mod", `^(?:\t|require )(\S+) (v\S+)`) {
		required[match[1]] = match[2]
	}
	// The workspace would hide a missing requirement, and can raise a version over that of a release.
	for _, p := range list(t, "-deps", "-test", "./...") {
		if m := p.Module; m != nil && m.Version != required[m.Path] {
			t.Errorf("the product or its tests use %s %s, but go.mod has %q", m.Path, m.Version, required[m.Path])
		} else if m != nil && m.Main && slices.Contains([]string{"understudy/bench", "understudy/interop"}, m.Path) {
			t.Errorf("the product or its tests import %s, which is in another module", p.ImportPath)
		}
	}
	t.Setenv("GOOS", "linux")
	delete(required, "github.com/inconshreveable/mousetrap") // cobra links it on Windows
	for _, p := range list(t, "-deps", ".", "./cmd/understudy") {
		if p.Module != nil {
			delete(required, p.Module.Path)
		}
	}
	for path := range required {
		t.Errorf("go.mod requires %s, which the product does not link: use it only in interop or bench", path)
	}
}

// In a workspace, Go ignores the godebug lines of go.mod.
func TestWorkspaceHasTheSettingsOfTheModule(t *testing.T) {
	const settings = `^go(?:debug)? .*`
	module, workspace := matches(t, "go.mod", settings), matches(t, "go.work", settings)
	if !slices.EqualFunc(module, workspace, slices.Equal) {
		t.Errorf("go.work has %q, but go.mod has %q", workspace, module)
	}
}

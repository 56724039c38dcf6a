package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
)

// TestReleaseKeepsFiles asks for a system that does not exist, so that nothing is built.
func TestReleaseKeepsFiles(t *testing.T) {
	longtest.Require(t) // it needs bash and git
	sums := fmt.Sprintf("%[1]x  LICENSES-OF-MODULES\n%[1]x  understudy.rb\n", sha256.Sum256([]byte("made")))
	for name, c := range map[string]struct {
		files   map[string]string
		refused bool
	}{
		"a letter":                {map[string]string{"letter.txt": "mine"}, true},
		"a hidden file":           {map[string]string{".profile": "mine"}, true},
		"other checksums":         {map[string]string{"SHA256SUMS": "mine"}, true},
		"a release and more":      {map[string]string{"SHA256SUMS": sums, "understudy.rb": "made", "understudy.log": "mine"}, true},
		"a release with a change": {map[string]string{"SHA256SUMS": sums, "understudy.rb": "mine"}, true},
		"a release":               {map[string]string{"SHA256SUMS": sums, "understudy.rb": "made"}, false},
	} {
		folder := t.TempDir()
		for file, content := range c.files {
			if err := os.WriteFile(filepath.Join(folder, file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		output, err := exec.Command("../../.ci/release", "--trial", folder, "none-none").CombinedOutput()
		if err == nil || strings.Contains(string(output), "name a new or empty folder") != c.refused {
			t.Errorf("%s: %v\n%s", name, err, output)
		}
		for file, content := range c.files {
			if got, err := os.ReadFile(filepath.Join(folder, file)); string(got) != content {
				t.Errorf("%s: %s has %q, %v", name, file, got, err)
			}
		}
	}
}

// TestReleaseInAWorktree replaces the build by a script that reports where it runs.
func TestReleaseInAWorktree(t *testing.T) {
	longtest.Require(t) // it needs bash and git
	command := exec.Command("bash", "-ec", `
		release=$PWD/../../.ci/release && cd "$0"
		export GIT_{AUTHOR,COMMITTER}_NAME=test GIT_{AUTHOR,COMMITTER}_EMAIL=test@example.org
		mkdir -p first/{.ci,packaging} && cd first && cp "$release" .ci && touch .ci/go-version packaging/publisher
		echo 'test -d .git && echo clone $(git log -1 --format=%s) $(git status --porcelain); exit 1' >packaging/programs
		chmod +x packaging/programs
		git init -q && git add . && git commit -qm one && git worktree add -q --detach ../second && cd ../second
		git commit -qm two --allow-empty && echo changed >.ci/go-version
		.ci/release --trial ../dist`, t.TempDir())
	if output, _ := command.CombinedOutput(); !strings.Contains(string(output), "clone two M .ci/go-version") {
		t.Errorf("the build runs in no clone with the worktree's commit and files:\n%s", output)
	}
}

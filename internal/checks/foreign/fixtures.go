package foreign

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// FixturesVersion is the version of the packages of BuildFixtures. No release has it, so an installation replaces none.
const FixturesVersion = "0.0.0"

// BuildFixtures lets the tools of languages (python, node, java; all by default) pack a program into a folder.
// Another platform gets packages, too, whose program is only a text.
func BuildFixtures(program, folder string, languages ...string) error {
	output, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return err
	}
	top := strings.TrimSpace(string(output))
	license := filepath.Join(top, "LICENSE")
	files := map[string]string{"LICENSE": license, "understudy-darwin-arm64": license}
	files["understudy-"+runtime.GOOS+"-"+runtime.GOARCH] = program
	for name, file := range files {
		if err := os.Symlink(file, filepath.Join(folder, name)); err != nil {
			return err
		}
	}
	return run(top, "fixtures/build", append([]string{folder, FixturesVersion}, languages...)...)
}

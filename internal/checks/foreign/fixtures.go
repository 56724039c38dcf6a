package foreign

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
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

// Gradle returns the path of a version of Gradle, from conda-forge. It runs on the machine's Java.
func Gradle(t testing.TB, version string) string {
	t.Helper()
	need(t, "Gradle", "java", "micromamba")
	dir, err := installed("gradle", version, func(dir string) error {
		return run(dir, "micromamba", "create", "-y", "-q", "--no-deps", "-p", filepath.Join(dir, "env"), "-c", "conda-forge", "gradle="+version)
	})
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "env", "bin", "gradle")
}

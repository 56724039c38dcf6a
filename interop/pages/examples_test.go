package pages

import (
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// goBlock matches a block of Go, and the comment before it.
var goBlock = regexp.MustCompile("(?ms)^(<!-- (?:file|not run): [^\n]*\n)?```go\n(.*?)^```$")

// importable are the packages that an example may use.
var importable = []string{
	"context", "errors", "fmt", "time", "understudy",
	"github.com/twmb/franz-go/pkg/kgo", "github.com/twmb/franz-go/pkg/kadm", "github.com/twmb/franz-go/pkg/kmsg",
}

// TestGoExamples runs each block of Go in the manual as the body of a test. Whole programs are files of their pages, and
// run with those.
func TestGoExamples(t *testing.T) {
	longtest.Require(t)
	pages, err := filepath.Glob("../../docs/*.md")
	must.NoError(t, err)
	dir := t.TempDir()
	var files []string
	for _, page := range append(pages, "../../README.md") {
		for _, block := range goBlock.FindAllStringSubmatch(harness.ReadFile(t, page), -1) {
			if block[1] == "" {
				name := fmt.Sprint(strings.NewReplacer(".md", "", "-", "_").Replace(filepath.Base(page)), "_", len(files))
				files = append(files, harness.WriteFile(t, dir, name+"_test.go", asTest(name, block[2])))
			}
		}
	}
	if len(files) == 0 {
		t.Fatal("the manual has no examples")
	}
	command := exec.CommandContext(t.Context(), "go", append([]string{"test", "-count=1", "-vet=off", "-timeout=2m"}, files...)...)
	if output, err := command.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

func asTest(name, body string) string {
	imports := "import \"testing\"\n"
	for _, imported := range importable {
		if regexp.MustCompile(`\b` + path.Base(imported) + `\.[A-Z]`).MatchString(body) {
			imports += fmt.Sprintf("import %q\n", imported)
		}
	}
	return fmt.Sprintf("package manual\n%sfunc Test_%s(t *testing.T) {\n%s}\n", imports, name, body)
}

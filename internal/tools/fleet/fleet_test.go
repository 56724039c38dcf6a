package fleet

import (
	"os"
	"path/filepath"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/process/config"
)

func TestServersReadTheirPaths(t *testing.T) {
	f, err := New(Options{Dir: filepath.Join(t.TempDir(), `Jürgen\new 😀`), Members: 1, Brokers: 1})
	must.NoError(t, err)
	for key, node := range map[string]*Node{"dataDir": f.Members[0], "log.dirs": f.Brokers[0]} {
		text, err := os.ReadFile(node.config)
		must.NoError(t, err)
		if values, err := config.ParseProperties(text); err != nil || values[key] != filepath.Join(node.dir, "data") {
			t.Errorf("%s is %q, %v", key, values[key], err)
		}
	}
}

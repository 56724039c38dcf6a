package pkcs12

import (
	"os"
	"path/filepath"
	"testing"

	"understudy/internal/checks/must"
)

// FuzzRead reads damaged files.
func FuzzRead(f *testing.F) {
	paths, err := filepath.Glob(filepath.Join("..", "testdata", "*.p12"))
	if err != nil || len(paths) == 0 {
		f.Fatal("no files: ", err)
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		must.NoError(f, err)
		f.Add(data)
	}
	iterationsMax = 2048 // more would take most of the time
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, password := range []string{"", "secret"} {
			if store, err := Read(data, password, ""); (store == nil) == (err == nil) {
				t.Errorf("%v, %v", store, err)
			}
		}
	})
}

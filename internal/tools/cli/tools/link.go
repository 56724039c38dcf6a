package tools

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"understudy/internal/tools/admin"
)

// Link creates a link to the program for each tool in a directory, with and without the ending .sh.
// It replaces links to understudy. If one of the names belongs to anything else, it changes nothing.
func Link(dir, program string) ([]string, error) {
	var links, foreign []string
	for _, tool := range All() {
		for _, ending := range []string{"", ".sh"} {
			path := filepath.Join(dir, tool.Name+ending)
			links = append(links, path)
			if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
				continue
			}
			// An older version may have been in another directory, and may be gone.
			if leadsTo, err := os.Readlink(path); err != nil || filepath.Base(leadsTo) != filepath.Base(program) {
				foreign = append(foreign, path)
			}
		}
	}
	if len(foreign) > 0 {
		return nil, fmt.Errorf("these are not links to understudy: %s; remove them, or choose another directory", admin.Some(foreign))
	}
	for i, path := range links {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return links[:i], err
		}
		if err := os.Symlink(program, path); err != nil {
			return links[:i], err
		}
	}
	return links, nil
}

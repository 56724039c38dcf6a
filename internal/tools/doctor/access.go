package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/tools/admin"
)

// unreadable lists the files and folders of a data directory that the user may not read. They are neither absent nor
// damaged.
type unreadable []string

const accessRemedy = "Run doctor as the user of the server. If you do, correct the owner and the permissions: the server needs them, too."

// findUnreadable looks at a path, and at so many levels below it.
func findUnreadable(path string, levels int) (paths unreadable) {
	info, err := os.Stat(path)
	var entries []fs.DirEntry
	switch {
	case err != nil:
	case info.IsDir():
		entries, err = os.ReadDir(path)
	case info.Mode().IsRegular(): // to open a pipe would block
		var file *os.File
		if file, err = os.Open(path); err == nil {
			_ = file.Close() // nothing was written
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return unreadable{path}
	}
	for _, entry := range entries {
		if levels > 0 && entry.Name() != "lost+found" { // that belongs to the file system
			paths = append(paths, findUnreadable(filepath.Join(path, entry.Name()), levels-1)...)
		}
	}
	return paths
}

// within reports whether a path, or something below it, is unreadable.
func (u unreadable) within(path string) bool {
	return slices.ContainsFunc(u, func(one string) bool {
		return one == path || strings.HasPrefix(one, path+string(filepath.Separator))
	})
}

func (u unreadable) check() (found Findings) {
	if len(u) > 0 {
		found.add(Warning, "Not everything is checked, because this user may not read "+admin.Some(u)+".", accessRemedy).Kind = Incomplete
	}
	return found
}

// checkBrokenLinks names the symbolic links that lead nowhere, in a data directory and in its folders.
func checkBrokenLinks(dir string) (found Findings) {
	folders := []string{dir}
	for i := 0; i < len(folders); i++ {
		entries, _ := vfs.OS().List(folders[i]) // findUnreadable names it
		for _, entry := range entries {
			path := filepath.Join(folders[i], entry.Name())
			if i == 0 && entry.IsDir() {
				folders = append(folders, path)
			}
			if broken := vfs.CheckLink(entry); broken == nil || errors.Is(broken, fs.ErrPermission) {
				continue
			}
			target, _ := os.Readlink(path) // it was listed just now
			found.add(Critical, fmt.Sprintf("%s is a symbolic link to %s, which does not exist.", path, target),
				"Mount the disk of that file: a server does not start if it needs the file. If the file is lost, delete the link.")
		}
	}
	return found.limited()
}

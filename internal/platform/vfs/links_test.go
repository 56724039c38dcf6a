package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestListDescribesTheTargetsOfLinks(t *testing.T) {
	mem := NewMem()
	for name, test := range map[string]struct {
		fsys    FS
		root    string
		symlink func(target, path string) error
	}{
		"os":  {OS(), t.TempDir(), os.Symlink},
		"mem": {mem, "/", mem.Symlink},
	} {
		fsys := test.fsys
		at := func(path string) string { return filepath.Join(test.root, path) }
		err := errors.Join(
			fsys.MkdirAll(at("here")), fsys.MkdirAll(at("there")), WriteFile(fsys, at("there/file"), []byte("abc"), false),
			test.symlink(at("there/file"), at("here/absolute")), test.symlink("../gone", at("here/dangling")),
			test.symlink("../there", at("here/folder")), test.symlink("loop", at("here/loop")),
			test.symlink("folder/file", at("here/relative")),
		)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, entry := range must[[]fs.DirEntry](t)(fsys.List(at("here"))) {
			switch info, err := entry.Info(); {
			case !IsLink(entry) || !errors.Is(CheckLink(entry), err):
				t.Errorf("%s: %s has the type %v, and %v", name, entry.Name(), entry.Type(), CheckLink(entry))
			case err != nil:
				got += fmt.Sprintf("%s is missing: %t; ", entry.Name(), errors.Is(err, fs.ErrNotExist))
			case entry.IsDir():
				got += entry.Name() + "/; "
			default:
				got += fmt.Sprintf("%s has %d; ", entry.Name(), info.Size())
			}
		}
		if want := "absolute has 3; dangling is missing: true; folder/; loop is missing: false; relative has 3; "; got != want {
			t.Errorf("%s: %s", name, got)
		}
		if err := errors.Join(RemoveGradually(fsys, at("here/absolute")), fsys.RemoveAll(at("here/folder"))); err != nil {
			t.Fatal(err)
		}
		if got := readFile(t, fsys, at("there/file")); string(got) != "abc" {
			t.Errorf("%s: after the removal of its links, the target has %q", name, got)
		}
	}
}

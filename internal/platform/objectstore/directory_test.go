package objectstore_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/vfs"
)

func TestDirectory(t *testing.T) {
	root := t.TempDir()
	store := objectstore.NewDirectory(vfs.OS(), root)
	must.NoError(t, os.WriteFile(filepath.Join(root, "crashed.partial"), nil, 0o600))
	checkContract(t, store, 256<<10)
	must.NoError(t, store.Delete(t.Context(), "crashed"))
	must.NoError(t, os.Remove(root)) // so no file or folder is left
	wantCause(t, "mount or create it", everyCall(t.Context(), store)...)
	wantError(t, second(os.Stat(root)), os.ErrNotExist)
	wantCause(t, "no path below", put(t.Context(), store, "../x"))
}

func TestDirectoryReplacesAnObjectAsAWhole(t *testing.T) {
	root, texts := t.TempDir(), []string{"short", "a longer text"}
	put := func(store objectstore.Store, text string) error {
		return store.Put(t.Context(), "marker", int64(len(text)), strings.NewReader(text))
	}
	must.NoError(t, put(objectstore.NewDirectory(vfs.OS(), root), texts[0]))
	var brokers sync.WaitGroup
	for _, text := range texts {
		brokers.Go(func() {
			store := objectstore.NewDirectory(vfs.OS(), root)
			for range 50 {
				written := put(store, text)
				got, err := store.Get(t.Context(), "marker", 100)
				if written != nil || err != nil || !slices.Contains(texts, string(got)) {
					t.Errorf("write: %v; read: %q, %v", written, got, err)
					return
				}
			}
		})
	}
	brokers.Wait()
}

func TestDirectoryKeepsLinkedFolders(t *testing.T) {
	root := t.TempDir()
	must.NoError(t, os.Symlink(t.TempDir(), filepath.Join(root, "a")))
	store := objectstore.NewDirectory(vfs.OS(), root)
	must.NoError(t, put(t.Context(), store, "a/b"))
	must.NoError(t, store.Delete(t.Context(), "a/c"))
	must.NoError(t, second(store.Size(t.Context(), "a/b")))
}

func TestDirectorySurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	store := objectstore.NewDirectory(disk, "/")
	must.NoError(t, put(t.Context(), store, "a/b/deleted"))
	must.NoError(t, put(t.Context(), store, "c/d/kept"))
	must.NoError(t, store.Delete(t.Context(), "a/b/deleted"))
	store = objectstore.NewDirectory(disk.Crash(nil), "/")
	if keys, err := store.List(t.Context(), ""); err != nil || !slices.Equal(keys, []string{"c/d/kept"}) {
		t.Error(keys, err)
	}
	if data, err := store.Get(t.Context(), "c/d/kept", 9); err != nil || string(data) != "data" {
		t.Error(data, err)
	}
}

func TestHangingDirectoryHoldsNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, healed := vfs.NewMem(), make(chan struct{})
		must.NoError(t, vfs.WriteFile(disk, "/old", []byte("x"), true))
		var hanging atomic.Int32
		store := objectstore.NewDirectory(vfs.WithFaults(disk, func(vfs.Operation, string) error {
			hanging.Add(1)
			<-healed
			return nil
		}), "/")
		soon := func() context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			t.Cleanup(cancel)
			return ctx
		}
		p := []byte{0}
		wantError(t, put(soon(), store, "new"), context.DeadlineExceeded)
		for range 200 {
			wantError(t, store.ReadAt(soon(), "old", p, 0), context.DeadlineExceeded)
		}
		if n := hanging.Load(); n > 64 {
			t.Errorf("%d calls hang", n)
		}
		close(healed)
		synctest.Wait()
		if keys, err := store.List(soon(), ""); err != nil || len(keys) != 1 || p[0] != 0 {
			t.Errorf("abandoned calls have taken effect: %q, %q, %v", keys, p, err)
		}
	})
}

package tools

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/jute"
	"understudy/internal/platform/vfs"
	"understudy/internal/tools/admin"
)

// shellBacksUp replaces a file with a backup of the ensemble, once that is complete and durable.
func shellBacksUp(ctx context.Context, s *shell, _ map[string]string, words []string) error {
	name := words[0]
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", name)
	}
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".unfinished-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	size, err := admin.BackUpZnodes(ctx, s.Client, file)
	var last jute.Zxid
	if err == nil {
		last, err = apache.LastOfBackup(file, size)
	}
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err = os.Rename(file.Name(), name); err == nil && runtime.GOOS != "windows" { // which cannot sync a directory
		err = vfs.OS().SyncDir(filepath.Dir(name))
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(s.terminal.Out, "Saved all znodes in %s (%d bytes; Apache ZooKeeper reads it as snapshot.%x)\n", name, size, int64(last))
	return nil
}

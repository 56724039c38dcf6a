package wal

import (
	"fmt"
	"path/filepath"
	"slices"

	"understudy/internal/platform/vfs"
)

// checkLinks returns an error if one of a member's files is a symbolic link that leads nowhere. That is no damage: its disk
// may only not be mounted.
func checkLinks(fsys vfs.FS, dir string) error {
	if err := vfs.CheckLinksTo(fsys, dir); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	own := []string{IdentityFile, RecoveryFile, MembersFolder, "log", "snapshot"}
	for _, folder := range []string{".", MembersFolder, "log", "snapshot"} {
		entries, _ := fsys.List(filepath.Join(dir, folder)) // a first start has none, and later steps report other errors
		for _, entry := range entries {
			isOwn := folder != "." || slices.Contains(own, entry.Name())
			if err := vfs.CheckLink(entry); err != nil && isOwn {
				return fmt.Errorf("wal: %w", err)
			}
		}
	}
	return nil
}

package rig

import (
	"context"
	"os"
	"path/filepath"
)

// Disk is a file system of its own, in a file next to the directory where it is mounted.
type Disk string

// MountDisk creates a directory, and mounts a new disk there.
func MountDisk(ctx context.Context, dir string) (Disk, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	d := Disk(dir)
	if err := commands(ctx, "truncate -s 2G "+d.image(), "mkfs.ext4 -q "+d.image(), "mount -o loop "+d.image()+" "+dir); err != nil {
		return "", err
	}
	return d, os.Remove(filepath.Join(dir, "lost+found")) // Apache's broker would take it for a partition
}

func (d Disk) image() string { return string(d) + ".img" }

// Hang makes every write wait in the kernel. Not even kill -9 ends a process that waits there.
func (d Disk) Hang(ctx context.Context) error { return Command(ctx, "fsfreeze -f "+string(d)) }

// Resume undoes Hang.
func (d Disk) Resume(ctx context.Context) error { return Command(ctx, "fsfreeze -u "+string(d)) }

// Remove frees the processes that wait for the disk, and removes it when they have ended.
func (d Disk) Remove() {
	_ = d.Resume(context.Background()) // fails unless it hangs
	_ = Command(context.Background(), "umount -l "+string(d))
	_ = os.Remove(d.image())
}

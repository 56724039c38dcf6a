package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Disk is a file system of its own, in a file next to the directory where it is mounted.
type Disk string

// MountDisk creates a directory, and mounts a new disk there.
func MountDisk(ctx context.Context, dir string) (Disk, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	d := Disk(dir)
	if err := commands(ctx, "truncate -s 2G "+d.image(), "mkfs.ext4 -q -E lazy_journal_init=1 "+d.image(), d.mount()); err != nil {
		return "", err
	}
	return d, os.Remove(filepath.Join(dir, "lost+found")) // Apache's broker would take it for a partition
}

func (d Disk) image() string { return string(d) + ".img" }

func (d Disk) mount() string { return "mount -o loop,noinit_itable " + d.image() + " " + string(d) }

// Flush writes the page cache to the disk, as the kernel does from time to time.
func (d Disk) Flush(ctx context.Context) error { return Command(ctx, "sync -f "+string(d)) }

// Remount empties the disk's caches, as a reboot does. Its read-ahead becomes the usual 128 KiB.
func (d Disk) Remount(ctx context.Context) error {
	device, err := d.device()
	if err = errors.Join(err, Command(ctx, "umount "+string(d))); err != nil {
		return err
	}
	if _, err := os.Stat("/sys/fs/ext4/" + filepath.Base(device)); err == nil {
		return fmt.Errorf("another mount namespace keeps the caches of %s: run this with unshare --mount", d)
	}
	if err := Command(ctx, d.mount()); err != nil {
		return err
	}
	if device, err = d.device(); err != nil {
		return err
	}
	return Command(ctx, "blockdev --setra 256 "+device)
}

func (d Disk) device() (string, error) {
	mounts, err := os.ReadFile("/proc/self/mounts")
	for line := range strings.Lines(string(mounts)) {
		if device, _, found := strings.Cut(line, " "+string(d)+" "); found {
			return device, nil
		}
	}
	return "", cmp.Or(err, fmt.Errorf("%s is not mounted", d))
}

// attribute returns what the kernel says of the disk's device.
func (d Disk) attribute(name string) (string, error) {
	device, err := d.device()
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(device), name))
	return strings.TrimSpace(string(text)), err
}

// Reads adds up the counters of the disks' devices. Only differences without a Remount between them have a meaning.
func Reads(disks []Disk) (count, bytes int64, err error) {
	for _, d := range disks {
		text, err := d.attribute("stat")
		if err != nil {
			return 0, 0, err
		}
		var reads, merged, sectors int64
		if _, err := fmt.Sscan(text, &reads, &merged, &sectors); err != nil {
			return 0, 0, err
		}
		count, bytes = count+reads, bytes+sectors*512
	}
	return count, bytes, nil
}

// LosePower drops the writes that have not reached the device. The disk's users must have been killed.
func (d Disk) LosePower(ctx context.Context) error {
	copied := d.image() + ".copy"
	for changed := (time.Time{}); ; { // a copy is of one moment only if the kernel wrote nothing meanwhile
		info, err := os.Stat(d.image())
		if err != nil {
			return err
		}
		if info.ModTime().Equal(changed) {
			return commands(ctx, "umount -l "+string(d), "mv "+copied+" "+d.image(), d.mount())
		}
		changed = info.ModTime()
		if err := Command(ctx, "cp --sparse=always "+d.image()+" "+copied); err != nil {
			return err
		}
	}
}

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

func mountSmallDisk(ctx context.Context, dir string) (Disk, error) {
	return Disk(dir), Command(ctx, "mount --mkdir -t tmpfs -o size=64m tmpfs "+dir)
}

func (d Disk) filler() string { return filepath.Join(string(d), "filler") }

func (d Disk) fill(context.Context) error {
	file, err := os.Create(d.filler())
	if err != nil {
		return err
	}
	defer file.Close()
	for chunk := make([]byte, 1<<20); len(chunk) > 0; {
		if _, err := file.Write(chunk); errors.Is(err, syscall.ENOSPC) {
			chunk = chunk[:len(chunk)/2]
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (d Disk) free(context.Context) error { return os.Remove(d.filler()) }

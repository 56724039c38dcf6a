//go:build !unix

package vfs

import "io/fs"

// CheckWritable knows of no obstacle on this system.
func CheckWritable(string) error { return nil }

// CheckWritableEntry knows of no obstacle on this system.
func CheckWritableEntry(string, fs.DirEntry, fs.FileInfo) error { return nil }

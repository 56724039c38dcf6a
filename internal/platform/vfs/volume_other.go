//go:build !linux

package vfs

// VolumeSize is unknown here.
func VolumeSize(string) (total, usable int64) { return -1, -1 }

//go:build !unix

package vfs

// CheckWritable knows of no obstacle on this system.
func CheckWritable(string) error { return nil }

//go:build !linux

package vfs

// allocate makes a file of from bytes longer, with blocks of its own.
func allocate(file File, from, to int64) error { return writeZeros(file, from, to) }

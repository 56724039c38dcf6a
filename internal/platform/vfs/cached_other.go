//go:build !linux

package vfs

// Cached reports whether the bytes in [from, to) are known to be in the page cache. Here none are.
func Cached(_ File, from, to int64) bool { return from >= to }

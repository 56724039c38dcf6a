//go:build !linux && !darwin

package vfs

// bootID is unknown here.
func bootID() string { return "" }

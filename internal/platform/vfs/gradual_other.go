//go:build !linux

package vfs

import "os"

func removeGradually(path string) error { return os.Remove(path) }

//go:build !linux

package vfs

import "io/fs"

// BytesAfterEnd returns 0: no volume Speculates here.
func BytesAfterEnd(fs.FileInfo) int64 { return 0 }

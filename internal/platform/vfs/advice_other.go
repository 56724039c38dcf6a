//go:build !linux

package vfs

import (
	"errors"
	"os"
)

func writeRange(File, int64, int64) error { return errors.ErrUnsupported }

// StartWriteback does nothing: here the system alone decides when it writes to the disk.
func StartWriteback(File, int64) {}

// WidenReadAhead does nothing: here the system alone decides how far it reads ahead.
func WidenReadAhead(File) {}

func keepAccessTime(*os.File) {}

//go:build !chaos

package vfs

// hooked returns fsys unchanged. Only builds with the tag chaos inject faults (see hook_on.go).
func hooked(fsys FS) FS { return fsys }

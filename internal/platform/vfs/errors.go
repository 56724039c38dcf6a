package vfs

import "errors"

// ErrLocked means that this process or another one already holds the lock.
var ErrLocked = errors.New("locked by another holder")

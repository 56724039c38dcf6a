package vfs

import (
	"errors"
	"syscall"
	"time"
)

const descriptorRetry = 5 * time.Millisecond

// withDescriptor repeats an operation until it gets a file descriptor. Callers must not see the
// shortage as an error: they would treat it as a disk fault and give up the log directory. The
// shortage passes, because package descriptors keeps some descriptors free for files.
func withDescriptor[T any](operation func() (T, error)) (T, error) {
	for {
		result, err := operation()
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
			return result, err
		}
		time.Sleep(descriptorRetry)
	}
}

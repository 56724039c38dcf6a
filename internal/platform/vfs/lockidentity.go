package vfs

import "io"

// LockIdentity names the file behind a lock, among all files of the running machine, or returns "".
// Two processes that got locks with the same name held them one after the other. So the earlier one
// has ended, or has given its lock back. A copy of the file has another name, and so has the file
// itself after the machine has started again.
func LockIdentity(lock io.Closer) string {
	if named, ok := lock.(interface{ identityText() string }); ok {
		return named.identityText()
	}
	return ""
}

//go:build !unix

package descriptors

// Limit returns how many descriptors the process can have, or -1 if that is unknown.
func Limit() int64 { return -1 }

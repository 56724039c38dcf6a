//go:build !linux || race

package socket

import "net"

// Quiet changes nothing here. The race detector learns the order of events from Go's own reads and writes.
func Quiet(conn net.Conn) net.Conn { return conn }

//go:build !linux

package socket

import "net"

// Quiet changes nothing here.
func Quiet(conn net.Conn) net.Conn { return conn }

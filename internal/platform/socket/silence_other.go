//go:build !linux

package socket

import (
	"net"
	"time"
)

// BreakWhenSilent leaves it to the system when a connection on a network that is down ends.
func BreakWhenSilent(net.Conn, time.Duration) {}

// ClosedByPeer does not know here. A read finds the end after the last byte.
func ClosedByPeer(net.Conn) bool { return false }

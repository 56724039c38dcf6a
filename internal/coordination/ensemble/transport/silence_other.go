//go:build !linux

package transport

import (
	"net"
	"time"
)

// breakWhenSilent leaves it to the system when a connection on a network that is down ends.
func breakWhenSilent(net.Conn, time.Duration) {}

//go:build !linux

package socket

import (
	"net"
	"time"
)

// Quiet changes nothing here.
func Quiet(conn net.Conn) net.Conn { return conn }

func limitUnconfirmed(*net.TCPConn, time.Duration) {}

// Package porttest gives tests listeners, and the addresses for servers that they start, stop and start again.
package porttest

import (
	"net"
	"testing"

	"understudy/internal/platform/port"
)

// Address returns a loopback address that stays free; see port.Spare.
func Address(t testing.TB) string {
	t.Helper()
	ports, err := port.Spare(1)
	if err != nil {
		t.Fatal(err)
	}
	return port.Loopback(ports[0])
}

// Listen listens on a free loopback port until the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

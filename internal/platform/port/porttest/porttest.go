// Package porttest gives tests the addresses for servers that they start, stop and start again.
package porttest

import (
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

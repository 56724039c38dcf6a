package porttest

import (
	"net"
	"slices"
	"testing"
	"time"
)

// Loopbacks returns 127.0.0.1, and ::1 if this machine has it.
func Loopbacks() []string {
	listener, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return []string{"127.0.0.1"}
	}
	defer listener.Close()
	return []string{"127.0.0.1", "::1"}
}

// OnlyLocal fails the test unless the port of an address accepts connections at all Loopbacks, and is unused at the
// machine's other addresses.
func OnlyLocal(t testing.TB, address string) {
	t.Helper()
	_, number, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range Loopbacks() {
		conn, err := net.Dial("tcp", net.JoinHostPort(host, number))
		if err != nil {
			t.Error(err)
			continue
		}
		_ = conn.Close()
	}
	own, _ := net.InterfaceAddrs() // without the list, there is nothing to try
	for _, one := range own {
		network, ok := one.(*net.IPNet)
		if !ok || slices.Contains(Loopbacks(), network.IP.String()) {
			continue
		}
		if conn, err := net.DialTimeout("tcp", net.JoinHostPort(network.IP.String(), number), time.Second); err == nil {
			_ = conn.Close()
			t.Errorf("port %s is open at %s", number, network.IP)
		}
	}
}

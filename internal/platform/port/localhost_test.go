package port_test

import (
	"errors"
	"net"
	"strconv"
	"syscall"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port"
	"understudy/internal/platform/port/porttest"
)

func TestLocalhostIsEveryLoopbackAddress(t *testing.T) {
	listener, err := port.Listen("listeners", "localhost:0")
	must.NoError(t, err)
	defer listener.Close()
	address := listener.Addr().(*net.TCPAddr)
	if address.IP.String() != "127.0.0.1" {
		t.Errorf("the listener names %v", address)
	}
	for _, host := range porttest.Loopbacks() {
		client, err := net.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(address.Port)))
		must.NoError(t, err)
		conn, err := listener.Accept()
		must.NoError(t, err)
		if tcp, ok := conn.(*net.TCPConn); !ok || tcp.RemoteAddr().String() != client.LocalAddr().String() {
			t.Errorf("%s: accepted %T from %v", host, conn, conn.RemoteAddr())
		}
		must.NoError(t, errors.Join(client.Close(), conn.Close()))
	}
	porttest.OnlyLocal(t, address.String())
	must.NoError(t, listener.Close())
	if _, err := listener.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestLocalhostNeedsThePortAtEachAddress(t *testing.T) {
	ports, err := port.Spare(1)
	must.NoError(t, err)
	for _, host := range porttest.Loopbacks() {
		other, err := port.Listen("listeners", net.JoinHostPort(host, strconv.Itoa(ports[0])))
		must.NoError(t, err)
		if err := port.Check("listeners", port.Local(ports[0])); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("next to a server on %s: %v", host, err)
		}
		must.NoError(t, other.Close())
		must.NoError(t, port.Check("listeners", port.Local(ports[0])))
	}
}

// Kafka allows two listeners on one port, if one has IPv4 and the other IPv6.
func TestAnAddressIsOnlyItself(t *testing.T) {
	ports, err := port.Spare(1)
	must.NoError(t, err)
	for _, host := range porttest.Loopbacks() {
		listener, err := port.Listen("listeners", net.JoinHostPort(host, strconv.Itoa(ports[0])))
		must.NoError(t, err)
		defer listener.Close()
	}
}

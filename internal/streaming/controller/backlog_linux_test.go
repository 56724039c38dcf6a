package controller

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

// A broker that is too busy to accept connections does not count as dead, even if its backlog is
// full. A broker whose port is closed does.
func TestFullBacklogIsNoEvidence(t *testing.T) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), syscall.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "listener")
	listener, err := net.FileListener(file)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()

	var dialer net.Dialer
	address := listener.Addr().(*net.TCPAddr)
	for full := false; !full; {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		conn, err := dialer.DialContext(ctx, "tcp", address.String())
		cancel()
		if full = err != nil; !full {
			defer func() { _ = conn.Close() }()
		}
	}

	dialled, events := make(chan error), make(chan Event, 100)
	ch := newChannel(channelConfig{
		runner: background.New(),
		broker: 2, brokerEpoch: 7, endpoint: cluster.Endpoint{Host: "127.0.0.1", Port: int32(address.Port)}, logger: slog.New(slog.DiscardHandler),
		settings: Settings{SocketTimeout: 5 * time.Millisecond}, post: func(event Event) { events <- event },
		presence: func(context.Context) (registry.Presence, error) { return registry.Absent, nil },
		peers: peers.New(peers.Config{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			select {
			case dialled <- err:
			case <-t.Context().Done():
			}
			return conn, err
		}}),
	})
	ended := make(chan struct{})
	go func() { defer close(ended); ch.run() }()
	for range 4 {
		if err := <-dialled; err == nil {
			t.Fatal("the backlog is not full")
		}
	}
	if len(events) > 0 {
		t.Errorf("a busy broker: %v", <-events)
	}
	_ = listener.Close()
	for len(events) == 0 {
		<-dialled
	}
	if event := <-events; event != (brokerRefused{2, 7}) {
		t.Errorf("a dead broker: %v", event)
	}
	ch.close()
	select {
	case <-dialled:
	case <-ended:
	}
	<-ended
}

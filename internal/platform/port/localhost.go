package port

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// Localhost is the host that represents both loopback addresses, 127.0.0.1 and ::1. Clients choose between the addresses
// of this name, some of them by chance, so a server has to answer at both.
const Localhost = "localhost"

// freePortTries limits the search for a port that is free at both addresses.
const freePortTries = 20

// listenLocal listens on 127.0.0.1, and on ::1 if the machine has it. It is an error if another server has the port
// at ::1, because that server would get some of the clients.
func listenLocal(config net.ListenConfig, number int) (net.Listener, error) {
	for try := 1; ; try++ {
		first, err := config.Listen(context.Background(), "tcp4", Loopback(number))
		if err != nil {
			return nil, err
		}
		chosen := first.Addr().(*net.TCPAddr).Port
		second, err := config.Listen(context.Background(), "tcp6", "[::1]:"+strconv.Itoa(chosen))
		if err == nil {
			return &pair{Listener: first, second: second, accepted: make(chan accepted), closed: make(chan struct{})}, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) { // systems report in many ways that they lack IPv6
			return first, nil
		}
		_ = first.Close() // it has no clients
		if number != 0 || try == freePortTries {
			return nil, err
		}
	}
}

// pair is two listeners as one. It has the address of the first.
type pair struct {
	net.Listener
	second    net.Listener
	accepted  chan accepted // without a buffer, so that other clients wait in the system's backlog
	closed    chan struct{}
	starting  sync.Once // of the goroutines, at the first Accept
	closing   sync.Once
	accepting sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (p *pair) Accept() (net.Conn, error) {
	p.starting.Do(func() {
		p.accepting.Go(func() { p.pass(p.Listener) })
		p.accepting.Go(func() { p.pass(p.second) })
	})
	select {
	case next := <-p.accepted:
		return next.conn, next.err
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// pass hands the results of one listener to Accept, until Close.
func (p *pair) pass(from net.Listener) {
	for {
		conn, err := from.Accept()
		select {
		case p.accepted <- accepted{conn, err}:
		case <-p.closed:
			if err == nil {
				_ = conn.Close() // as the system does with its backlog
			}
			return
		}
	}
}

func (p *pair) Close() error {
	p.closing.Do(func() { close(p.closed) })
	err := errors.Join(p.Listener.Close(), p.second.Close())
	p.starting.Do(func() {}) // no goroutine may start during Wait
	p.accepting.Wait()
	return err
}

// Local returns the address of a port at both loopback addresses.
func Local(number int) string { return Localhost + ":" + strconv.Itoa(number) }

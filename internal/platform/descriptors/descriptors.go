// Package descriptors keeps some of the process's file descriptors free for files. Clients can open
// any number of connections, and a log that cannot open its files has to wait. So the servers
// refuse connections before descriptors run out, and close files that are only kept open for speed.
//
// The system assigns the lowest free descriptor. A new descriptor with number n therefore means
// that at least n are in use, and nothing has to be counted. (The Go runtime raises the soft limit
// to the hard one when the process starts.)
package descriptors

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"weak"
)

// ErrScarce is the error of Accept when it refuses a connection.
var ErrScarce = errors.New("the last free file descriptors are for files: raise the limit of the process (ulimit -n)")

// Accept accepts a connection. If the connection's descriptor is in the last quarter of the limit,
// Accept has idle files closed. If that is not enough, it closes the connection and returns ErrScarce.
func Accept(listener net.Listener) (net.Conn, error) { return accept(listener, 4) }

// AcceptPeer is Accept for a port between servers, which must work when clients have taken their part. It leaves a sixteenth.
func AcceptPeer(listener net.Listener) (net.Conn, error) { return accept(listener, 16) }

func accept(listener net.Listener, parts int64) (net.Conn, error) {
	connection, err := listener.Accept()
	if err != nil {
		return nil, err
	}
	limit := Limit()
	if socket, ok := connection.(syscall.Conn); ok && limit >= 0 {
		if excess := numberOf(socket) - (limit - limit/parts); excess >= 0 && closeIdle() <= excess {
			_ = connection.Close()
			return nil, ErrScarce
		}
	}
	return connection, nil
}

// caches is global because the descriptors are: a broker's files compete with the connections of
// every server in its process.
var caches struct {
	sync.Mutex
	all []cache
}

type cache struct {
	gone      func() bool
	closeIdle func() int
}

// Offer registers a cache of open files for as long as it exists. closeIdle closes the files that
// are not in use, and returns their number.
func Offer[T any](owner *T, closeIdle func(*T) int) {
	pointer := weak.Make(owner)
	caches.Lock()
	defer caches.Unlock()
	caches.all = append(slices.DeleteFunc(caches.all, func(c cache) bool { return c.gone() }), cache{
		gone: func() bool { return pointer.Value() == nil },
		closeIdle: func() int {
			if owner := pointer.Value(); owner != nil {
				return closeIdle(owner)
			}
			return 0
		},
	})
}

func closeIdle() (closed int64) {
	caches.Lock()
	defer caches.Unlock()
	for _, c := range caches.all {
		closed += int64(c.closeIdle())
	}
	return closed
}

func numberOf(socket syscall.Conn) int64 {
	number := int64(-1)
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { number = int64(fd) }) // fails if it is closed
	}
	return number
}

// Scarce reports whether the descriptor of a newly opened file is in the last eighth of the limit.
// The caller should then close files that are not in use.
func Scarce(file *os.File) bool {
	limit := Limit()
	return limit >= 0 && numberOf(file) >= limit-limit/8
}

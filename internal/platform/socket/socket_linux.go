package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// smallBytes is the size up to which a call is too short to keep other goroutines from their processor.
const smallBytes = 64 << 10

// Quiet returns a connection whose small reads and writes the scheduler does not notice. It has all methods of
// a [net.TCPConn], and is an [Offerer]. Other kinds of connections are returned as they are.
func Quiet(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	q := &quiet{TCPConn: tcp, raw: raw}
	q.reads.init("read", syscall.SYS_READ, raw.Read)
	q.writes.init("write", syscall.SYS_WRITE, raw.Write)
	q.offer = func(descriptor uintptr) { q.writes.attempt(descriptor) }
	return q
}

type quiet struct {
	*net.TCPConn
	raw           syscall.RawConn
	reads, writes direction
	offer         func(descriptor uintptr)
}

// direction has the arguments and results of a call, so that none allocates.
type direction struct {
	name    string
	number  uintptr
	await   func(attempt func(descriptor uintptr) (done bool)) error
	attempt func(descriptor uintptr) (done bool)

	mu     sync.Mutex
	buffer []byte
	moved  uintptr
	errno  syscall.Errno
}

func (d *direction) init(name string, number uintptr, await func(func(uintptr) bool) error) {
	d.name, d.number, d.await = name, number, await
	d.attempt = func(descriptor uintptr) bool {
		for d.errno = syscall.EINTR; d.errno == syscall.EINTR; {
			d.moved, d.errno = call(d.number, descriptor, d.buffer)
		}
		return d.errno != syscall.EAGAIN
	}
}

// moveLocked makes one system call that moves bytes. Its errors are those of package net.
func (d *direction) moveLocked(conn net.Conn, buffer []byte) (int, error) {
	d.buffer = buffer
	err := d.await(d.attempt)
	d.buffer = nil
	switch {
	case err != nil:
		err = errors.Unwrap(err)
	case d.errno != 0:
		err = os.NewSyscallError(d.name, d.errno)
	default:
		return int(d.moved), nil
	}
	return 0, &net.OpError{Op: d.name, Net: "tcp", Source: conn.LocalAddr(), Addr: conn.RemoteAddr(), Err: err}
}

func (q *quiet) Read(buffer []byte) (int, error) {
	if len(buffer) == 0 || len(buffer) > smallBytes {
		return q.TCPConn.Read(buffer)
	}
	q.reads.mu.Lock()
	defer q.reads.mu.Unlock()
	n, err := q.reads.moveLocked(q, buffer)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (q *quiet) Write(buffer []byte) (written int, err error) {
	q.writes.mu.Lock()
	defer q.writes.mu.Unlock()
	if len(buffer) == 0 || len(buffer) > smallBytes {
		return q.TCPConn.Write(buffer)
	}
	for written < len(buffer) && err == nil {
		var n int
		n, err = q.writes.moveLocked(q, buffer[written:])
		written += n
	}
	return written, err
}

func (q *quiet) Offer(buffer []byte) (written int) {
	if len(buffer) == 0 || len(buffer) > smallBytes || !q.writes.mu.TryLock() {
		return 0
	}
	defer q.writes.mu.Unlock()
	q.writes.buffer = buffer
	if q.raw.Control(q.offer) == nil && q.writes.errno == 0 {
		written = int(q.writes.moved)
	}
	q.writes.buffer = nil
	return written
}

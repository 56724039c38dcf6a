package commitlog

import (
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// sendfile sends the slice from the page cache. It passes an explicit offset, because the
// descriptor is shared. handled is false if the connection or the file does not support sendfile.
func (s *Slice) sendfile(conn net.Conn) (sent int64, handled bool, err error) {
	local, ok := s.file.(localFile)
	if !ok {
		return 0, false, nil
	}
	file := local.of.log.file.OSFile()
	tcp, ok := conn.(syscall.Conn)
	if file == nil || !ok {
		return 0, false, nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0, true, err
	}
	source := int(file.Fd())
	position := s.position
	var sendErr error
	waitErr := raw.Write(func(target uintptr) (done bool) {
		for sent < int64(s.size) {
			turn := s.turnFor(position, s.size-int(sent))
			n, err := unix.Sendfile(int(target), source, &position, s.size-int(sent))
			turn.end()
			sent += int64(max(n, 0))
			switch {
			case err == unix.EINTR:
			case err == unix.EAGAIN:
				return false // wait until the socket takes more
			case err != nil:
				sendErr = fmt.Errorf("commitlog: sendfile %s: %w", s.path(), err)
				return true
			case n == 0:
				return true // the file ends early
			}
		}
		return true
	})
	if sendErr == nil {
		sendErr = waitErr
	}
	return sent, true, sendErr
}

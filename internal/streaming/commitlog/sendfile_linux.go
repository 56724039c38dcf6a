package commitlog

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// sendfile sends as much of the slice from the page cache as it can. It passes an explicit offset, because the
// descriptor is shared. It returns no error: file systems and sandboxes refuse the call with many codes, and the
// copy of the rest meets a real fault of the file or the connection again.
func (s *Slice) sendfile(conn net.Conn) (sent int64) {
	local, ok := s.file.(localFile)
	if !ok {
		return 0
	}
	file := local.of.log.file.OSFile()
	tcp, ok := conn.(syscall.Conn)
	if file == nil || !ok {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0
	}
	source := int(file.Fd())
	position := s.position
	_ = raw.Write(func(target uintptr) (done bool) {
		for sent < int64(s.size) {
			turn := s.turnFor(position, s.size-int(sent))
			n, err := unix.Sendfile(int(target), source, &position, s.size-int(sent))
			turn.end()
			sent += int64(max(n, 0))
			switch {
			case err == unix.EINTR:
			case err == unix.EAGAIN:
				return false // wait until the socket takes more
			case err != nil, n == 0:
				return true
			}
		}
		return true
	})
	return sent
}

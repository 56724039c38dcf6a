//go:build !linux

package commitlog

import "net"

// sendfile is not supported here: the bytes are copied through a buffer.
func (s *Slice) sendfile(net.Conn) (sent int64) { return 0 }

package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"understudy/internal/coordination/memberlist"
)

// A single server has no port for members, and its server.N line seldom has its client port. New members that list it
// would take it for absent, and begin an empty ensemble. So it says that it has data at the second port of its line.

// dataNotice is all that a single server says there. The first port tells it from another server with the same second.
func dataNotice(line memberlist.Member) string {
	return fmt.Sprintf("understudy: the single server of port %d has data\n", line.QuorumPort)
}

// serveNotice opens the port, if it can: Apache's single server does not need it, so the line may be wrong.
func (c *Server) serveNotice(config Config) {
	line := *config.Single
	if config.QuorumOnAllInterfaces {
		line.Host = ""
	}
	if err := c.notice.open("server.N", line.ElectionAddress()); err != nil {
		config.Logger.Info("new members could not find this single server: restart it with their lines before they start", "error", err)
		return
	}
	c.serving.Go(func() {
		for {
			conn, err := c.notice.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil { // out of descriptors
				time.Sleep(100 * time.Millisecond)
				continue
			}
			if c.member.Status().AppliedZxid != 0 {
				_, _ = io.WriteString(conn, dataNotice(line)) // it fits into the socket's buffer, and the member asks again
			}
			_ = conn.Close()
		}
	})
}

// givesNotice reports whether the server of a line is a single one with data.
func givesNotice(ctx context.Context, line memberlist.Member) bool {
	return line.ElectionPort != line.QuorumPort && askWord(ctx, line.ElectionAddress(), "") == dataNotice(line)
}

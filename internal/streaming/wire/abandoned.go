package wire

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/socket"
)

// backlogWait is how long the end of a connection may follow its first bytes after a cut: a delayed acknowledgement of TCP,
// and some round trips.
const backlogWait = 100 * time.Millisecond

// abandoned reports whether a request begins a backlog of records whose producer has closed the connection. librdkafka
// does that when a silent broker leaves the metadata, and sends them all again. Unlike other clients, it has hundreds in
// flight, which its kernel still delivers. Without a cut, the producer may just have exited, and repeats nothing.
func (c *conn) abandoned(request *Request) bool {
	if produce, ok := request.Body.(*kmsg.ProduceRequest); !ok || produce.Acks == 0 || !c.librdkafka.Load() || !c.spared.Swap(false) {
		return false
	}
	time.Sleep(backlogWait)
	return socket.ClosedByPeer(c.socket)
}

package wire

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/socket"
	"understudy/internal/streaming/cluster"
)

var errDisconnected = errors.New("closed so that the client looks for new leaders")

// What a client has used its connection for.
const (
	usedForQuestions int32 = iota
	usedForReading         // and at most for questions besides
	usedOtherwise
	usedByBroker // of understudy
)

func (c *conn) noteUse(request kmsg.Request) {
	use := usedOtherwise
	switch request := request.(type) {
	case *kmsg.FetchRequest:
		if request.ReplicaID < 0 && request.ReplicaState.ID < 0 {
			use = usedForReading
			c.interests.noteFetch(request)
		}
	case *kmsg.ProduceRequest:
		c.drainable.Store(request.Acks == 0 && c.seesClose)
	case *kmsg.ApiVersionsRequest:
		if hasTag(&request.UnknownTags, brokerIDTag) {
			c.use.Store(usedByBroker)
		}
		if request.Version >= 3 {
			c.librdkafka.Store(isLibrdkafka(request))
			c.understudy.Store(request.ClientSoftwareName == SoftwareName)
			c.seesClose = c.librdkafka.Load() || request.ClientSoftwareName == "apache-kafka-java"
		}
		return
	case *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
		return
	case *kmsg.MetadataRequest:
		use = usedForQuestions
		if c.use.Load() <= usedForReading {
			c.interests.noteMetadata(request)
		}
	case *kmsg.FindCoordinatorRequest, *kmsg.ListOffsetsRequest, *kmsg.OffsetForLeaderEpochRequest,
		*kmsg.GetTelemetrySubscriptionsRequest, *kmsg.PushTelemetryRequest:
		use = usedForQuestions
	}
	c.asked.Add(1)
	if use > c.use.Load() {
		c.use.Store(use)
	}
}

// isLibrdkafka also knows the bindings, which give their own name, and mostly the library's in their version.
func isLibrdkafka(request *kmsg.ApiVersionsRequest) bool {
	software := strings.ToLower(request.ClientSoftwareName + request.ClientSoftwareVersion)
	return strings.Contains(software, "rdkafka") || strings.HasPrefix(software, "confluent-kafka")
}

// FromLibrdkafka reports whether the client has named that library on this connection.
func (r *Request) FromLibrdkafka() bool { return r.conn != nil && r.conn.librdkafka.Load() }

// SoftwareName is what our brokers and tools call themselves in ApiVersions.
const SoftwareName = "understudy"

// FromUnderstudy reports whether the client has given SoftwareName on this connection, or is this process.
func (r *Request) FromUnderstudy() bool {
	return r.conn != nil && (r.conn.own || r.conn.understudy.Load())
}

// Tie notes that the client uses a partition. A connection remembers one that stays at this broker.
func (r *Request) Tie(tp cluster.TopicPartition, stays func(cluster.TopicPartition) bool) {
	if r.conn != nil && !r.Tied(stays) && stays(tp) {
		r.conn.tied.Store(&cluster.TopicPartition{Topic: strings.Clone(tp.Topic), Partition: tp.Partition})
	}
}

// Tied reports whether the client uses a partition that stays at this broker.
func (r *Request) Tied(stays func(cluster.TopicPartition) bool) bool {
	return r.conn != nil && r.conn.isTied(stays)
}

func (c *conn) isTied(stays func(cluster.TopicPartition) bool) bool {
	tp := c.tied.Load()
	return tp != nil && stays(*tp)
}

// Disconnect resets the connections of all clients, also those whose handler hangs, and does not wait. The server continues
// to accept new ones. An orderly close would not reach a client that cannot acknowledge the bytes before it.
func (s *Server) Disconnect(stays func(cluster.TopicPartition) bool) {
	s.eachClient(stays, (*conn).reset)
}

// DisconnectOrderly is Disconnect for a machine whose network may be down. A reset is sent once. If it is lost, a client
// that has nothing to repeat waits for its response even when the network is back. The kernel repeats an orderly close.
//
// Producers without idempotence stay connected: this broker may remain their leader, and would store their repetitions.
func (s *Server) DisconnectOrderly(stays func(cluster.TopicPartition) bool) {
	s.eachClient(stays, func(c *conn) {
		switch {
		case c.doubles.Load():
			c.spared.Store(true)
		case c.hasAnswered():
			c.disconnect()
		default:
			c.reset() // see ResetConnection
		}
	})
}

// Dismiss is DisconnectOrderly for a machine whose link loses packets. A close with unread requests would be a reset, so it
// first ends only its own side, for as long as the kernel may need to get that through.
func (s *Server) Dismiss(stays func(cluster.TopicPartition) bool) {
	s.eachClient(stays, func(c *conn) {
		if c.doubles.Load() {
			c.spared.Store(true)
			return
		}
		c.ending.Store(true)
		if !c.halfClosed.Swap(true) {
			c.closeWrite()
			time.AfterFunc(dismissWait, c.disconnect)
		}
	})
}

// dismissWait is how long a client has to close its side after Dismiss.
const dismissWait = 5 * time.Second

// eachClient leaves out the brokers of understudy. They learn of new leaders in time, and may be unable to connect again.
// It also leaves out the clients that are tied to a partition that stays here: they would only repeat or lose records.
func (s *Server) eachClient(stays func(cluster.TopicPartition) bool, do func(*conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		switch {
		case c.use.Load() == usedByBroker:
		case c.isTied(stays):
			c.spared.Store(true)
		case c.drainable.Load():
			s.wait.Go(c.halfClose)
		default:
			s.wait.Go(func() { do(c) })
		}
	}
}

// hasAnswered reports whether a request after the login has had its response.
func (c *conn) hasAnswered() bool {
	asked := c.asked.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	return asked > int64(len(c.mu.queue)-c.mu.head)
}

// ResetConnection is CloseConnection for a client that should try again, or elsewhere. franz-go takes an orderly
// close before the first response for a missing login, and fails its records.
func (r *Request) ResetConnection() {
	if r.Drainable() {
		r.Drain()
		return
	}
	if r.carried == nil {
		r.conn.reset()
	}
	r.CloseConnection()
}

// Drain is CloseConnection for a producer with acks=0, which repeats nothing. Only this side of the connection is closed,
// and the records on their way are still handled. If the producer uses other acks, too, it first gets those answers.
func (r *Request) Drain() {
	if r.carried != nil {
		r.CloseConnection()
		return
	}
	if r.FollowsUnrepeatable() {
		r.conn.ending.Store(true)
		r.throttle(0)
		r.finish(answer{encoded: getBuffer(), raw: halfCloser{r.conn}})
		return
	}
	r.conn.halfClose()
	r.NoReply()
}

// halfCloser is a RawResponse without bytes. It ends the server's side of a connection when its turn comes.
type halfCloser struct{ conn *conn }

func (halfCloser) Size() int      { return 0 }
func (halfCloser) Memory() []byte { return nil }
func (halfCloser) Release()       {}

func (h halfCloser) WriteTo(net.Conn, []byte) (int64, error) {
	h.conn.halfClose()
	return 0, nil
}

// Drainable reports whether the client produces with acks=0, and is known to notice Drain immediately. One that does not
// read, like sarama, continues to send to the wrong broker for drainWait.
func (r *Request) Drainable() bool { return r.conn != nil && r.conn.drainable.Load() }

// drainWait is how long a client has to close its side.
const drainWait = time.Second

func (c *conn) halfClose() {
	c.ending.Store(true)
	if c.halfClosed.Swap(true) {
		return
	}
	c.closeWrite()
	time.AfterFunc(drainWait, c.endDrain)
}

// closeWrite reports whether it has closed the server's side. A connection in memory has no sides.
func (c *conn) closeWrite() bool {
	tcp, ok := socket.Innermost(c.socket).(interface{ CloseWrite() error })
	return ok && tcp.CloseWrite() == nil
}

// endDrain waits again while a disk or a quota keeps the reader from the client's last records.
func (c *conn) endDrain() {
	if c.drainable.Load() && !c.ended() && (!c.idle() || c.muted.Load() > 0) {
		time.AfterFunc(drainWait, c.endDrain)
		return
	}
	c.disconnect()
}

// cannotAnswer reports whether a request must be dropped, because the client repeats it on another connection.
func (c *conn) cannotAnswer(request kmsg.Request) bool {
	produce, ok := request.(*kmsg.ProduceRequest)
	return c.ending.Load() && (!ok || produce.Acks != 0)
}

// idle reports whether all requests have had their answers.
func (c *conn) idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.queue) == c.mu.head && !c.mu.writing
}

// DisconnectIfLast closes the connection after a time, if this request is answered, no other has followed, and the
// condition holds then. A connection has one such timer. Unlike other methods, it may be called after the answer.
func (r *Request) DisconnectIfLast(after time.Duration, condition func() bool) {
	if r.carried != nil {
		return
	}
	c := r.conn
	asked := c.asked.Load()
	timer := time.AfterFunc(after, func() {
		if !c.ended() && c.idle() && condition() && c.asked.Load() == asked {
			c.disconnect()
		}
	})
	if earlier := c.lastTimer.Swap(timer); earlier != nil {
		earlier.Stop()
	}
}

func (c *conn) reset() {
	c.resetOnClose()
	c.disconnect()
}

func (c *conn) resetOnClose() {
	if tcp, ok := socket.Innermost(c.socket).(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0) // fails if it is closed already
	}
}

func (c *conn) disconnect() { c.closeBy(c.belowTLS(), errDisconnected) }

// belowTLS is for a close that must not wait: TLS would write a last message.
func (c *conn) belowTLS() net.Conn {
	if secured, ok := c.socket.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return c.socket
}

package wire

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

func TestTheBacklogOfAProducerThatHasLeftIsDropped(t *testing.T) {
	for name, test := range map[string]struct {
		software      string
		acks          int16
		cut, leaves   bool
		sent, handled int
	}{
		"backlog":                 {software: "librdkafka", acks: -1, cut: true, leaves: true, sent: 20},
		"one request after a cut": {software: "librdkafka", acks: 1, cut: true, leaves: true, sent: 1},
		"exit without a cut":      {software: "librdkafka", acks: 1, leaves: true, sent: 20, handled: 20},
		"producer that stays":     {software: "librdkafka", acks: -1, cut: true, sent: 20, handled: 20},
		"nothing is sent again":   {software: "librdkafka", cut: true, leaves: true, sent: 20, handled: 20},
		"another library":         {software: "sarama", acks: 1, cut: true, leaves: true, sent: 5, handled: 5},
	} {
		t.Run(name, func(t *testing.T) {
			var handled atomic.Int32
			arrived := make(chan struct{})
			stays := func(cluster.TopicPartition) bool { return true }
			addr := startServer(t, ServerOptions{}, func(s *Server) {
				s.Handle(keyApiVersions, 0, 3, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
				s.Handle(keyMetadata, 0, 12, func(r *Request) { // holds the reader back
					if test.cut {
						r.Tie(cluster.TopicPartition{Topic: "single"}, stays)
						s.DisconnectOrderly(stays)
					}
					<-arrived
					r.NoReply()
				})
				s.Handle(keyProduce, 0, 9, func(r *Request) {
					if int(handled.Add(1)) == test.sent {
						r.CloseConnection()
					} else {
						r.NoReply()
					}
				})
			})
			conn, send := sendAs(t, addr, test.software)
			send(kmsg.NewPtrMetadataRequest())
			_, err := conn.Write(bytes.Repeat(encodedRequest(&kmsg.ProduceRequest{Version: 3, Acks: test.acks}), test.sent))
			must.NoError(t, err)
			if test.leaves {
				must.NoError(t, conn.(*net.TCPConn).CloseWrite())
			}
			close(arrived)
			_, _ = io.Copy(io.Discard, conn) // until the server ends the connection, in either way
			if got := int(handled.Load()); got != test.handled {
				t.Errorf("%d of %d requests are handled, expected %d", got, test.sent, test.handled)
			}
		})
	}
}

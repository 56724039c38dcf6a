package wire

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

func TestOnlyConsumersThatOnlyReadAreReaders(t *testing.T) {
	consumer, follower, newFollower := kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchRequest()
	follower.ReplicaID, newFollower.ReplicaState.ID = 0, 2
	for name, test := range map[string]struct {
		requests []kmsg.Request
		reader   bool
	}{
		"consumer":         {[]kmsg.Request{new(kmsg.ApiVersionsRequest), consumer, new(kmsg.MetadataRequest)}, true},
		"idle producer":    {[]kmsg.Request{new(kmsg.ApiVersionsRequest), new(kmsg.MetadataRequest)}, false},
		"also produces":    {[]kmsg.Request{new(kmsg.ProduceRequest), consumer}, false},
		"also commits":     {[]kmsg.Request{consumer, new(kmsg.OffsetCommitRequest), consumer}, false},
		"follower":         {[]kmsg.Request{follower}, false},
		"follower from 15": {[]kmsg.Request{newFollower}, false},
	} {
		var c conn
		for _, request := range test.requests {
			c.noteUse(request)
		}
		if reader := c.use.Load() == usedForReading; reader != test.reader {
			t.Errorf("%s: reader is %v", name, reader)
		}
	}
}

func TestAnOrderlyDisconnectionResetsOnlyConnectionsWithoutAResponse(t *testing.T) {
	var server *Server
	waits := make(chan struct{})
	addr := startServer(t, ServerOptions{}, func(s *Server) {
		server = s
		s.Handle(keyMetadata, 0, 12, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
		s.Handle(kmsg.JoinGroup.Int16(), 0, 9, func(*Request) { waits <- struct{}{} })
	})
	for _, answered := range []bool{true, false} {
		conn, err := net.Dial("tcp", addr)
		must.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		if answered {
			_, _ = conn.Write(encodedRequest(kmsg.NewPtrMetadataRequest()))
			readAnswer(t, conn)
		}
		_, _ = conn.Write(encodedRequest(kmsg.NewPtrJoinGroupRequest()))
		<-waits
		server.DisconnectOrderly(nil)
		if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) != answered {
			t.Errorf("answered: %v; the connection ends with %v", answered, err)
		}
	}
}

// sendAs opens a connection in the name of a library, and returns what sends requests on it.
func sendAs(t *testing.T, addr, software string) (net.Conn, func(...kmsg.Request)) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	send := func(requests ...kmsg.Request) {
		for _, request := range requests {
			_, _ = conn.Write(encodedRequest(request))
		}
	}
	send(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
	readAnswer(t, conn)
	return conn, send
}

func TestRecordsWithoutAcksOutlastTheEndOfTheirConnection(t *testing.T) {
	var server *Server
	requests := make(chan *Request, 4)
	addr := startServer(t, ServerOptions{}, func(s *Server) {
		server = s
		s.Handle(keyApiVersions, 0, 3, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
		s.Handle(keyMetadata, 0, 12, func(r *Request) { requests <- r })
		s.Handle(keyProduce, 0, 9, func(r *Request) { requests <- r })
	})
	next := func() *Request {
		select {
		case r := <-requests:
			return r
		case <-time.After(time.Minute):
			t.Fatal("a request is dropped")
			return nil
		}
	}
	records := &kmsg.ProduceRequest{Version: 3}
	for name, end := range map[string]func(*Request){
		"drain": (*Request).Drain, "reset": (*Request).ResetConnection,
		"all":     func(r *Request) { server.Disconnect(nil); r.NoReply() },
		"orderly": func(r *Request) { server.DisconnectOrderly(nil); r.NoReply() },
	} {
		conn, send := sendAs(t, addr, "librdkafka")
		send(kmsg.NewPtrMetadataRequest(), records)
		question := next()
		end(next())
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Fatalf("%s: the connection ends with %v", name, err)
		}
		question.conn.endDrain()
		question.Reply(question.Body.ResponseKind()) // cannot be written
		for range 3 {
			send(kmsg.NewPtrMetadataRequest(), records)
			r := next()
			if r.NoReply(); r.Key != keyProduce {
				t.Errorf("%s: a request is handled that the client repeats", name)
			}
		}
	}
	for software, want := range map[string]bool{"apache-kafka-java": true, "sarama": false} {
		_, send := sendAs(t, addr, software)
		for acks := range int16(2) {
			send(&kmsg.ProduceRequest{Version: 3, Acks: acks})
			r := next()
			if got := r.Drainable(); got != (want && acks == 0) {
				t.Errorf("%s with acks=%d is drainable: %v", software, acks, got)
			}
			r.NoReply()
		}
	}
}

func TestBrokersKeepTheirConnections(t *testing.T) {
	var server *Server
	addr := startServer(t, ServerOptions{}, func(s *Server) {
		server = s
		s.Handle(kmsg.ApiVersions.Int16(), 0, 3, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
	})
	dial := func(asBroker bool) *Client {
		c, err := Dial(t.Context(), addr, ClientOptions{})
		must.NoError(t, err)
		t.Cleanup(c.Close)
		if asBroker {
			c.Expect(1, func() {}, func(*kmsg.ApiVersionsResponse) {})
		}
		_, err = c.Versions(t.Context())
		must.NoError(t, err)
		return c
	}
	broker := dial(true)
	for _, disconnect := range []func(func(cluster.TopicPartition) bool){server.Disconnect, server.DisconnectOrderly} {
		client := dial(false)
		disconnect(nil)
		<-client.Closed()
		_, err := broker.Do(t.Context(), versionsRequest())
		must.NoError(t, err)
	}
}

func TestLibrdkafkaIsKnownByItsBindings(t *testing.T) {
	for software, want := range map[string]bool{
		"librdkafka 2.0.2": true, "confluent-kafka-go 2.6.1": true, "waterdrop v2.8.0-librdkafka-v2.5.3": true,
		"apache-kafka-java 3.9.2": false, "kgo 1.18.0": false,
	} {
		r := Request{conn: &conn{}}
		name, version, _ := strings.Cut(software, " ")
		if r.conn.noteUse(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: name, ClientSoftwareVersion: version}); r.FromLibrdkafka() != want {
			t.Errorf("%s: %v", software, !want)
		}
	}
}

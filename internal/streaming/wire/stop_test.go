package wire

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

// holding starts a server whose Produce requests the test answers. Those with acks are unrepeatable.
func holding(t *testing.T) (server *Server, addr string, requests chan *Request) {
	requests = make(chan *Request, 100)
	addr = startServer(t, ServerOptions{}, func(s *Server) {
		server = s
		s.Handle(keyApiVersions, 0, 3, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
		s.Handle(keyProduce, 0, 11, func(r *Request) {
			if r.Body.(*kmsg.ProduceRequest).Acks == 0 {
				r.Drain()
				return
			}
			r.Unrepeatable()
			requests <- r
		})
	})
	return server, addr, requests
}

// The client has sent more than the server has read, and sends still more before it reads.
func TestAStopResetsNoConnectionWithAnswers(t *testing.T) {
	server, addr, requests := holding(t)
	conn, send := sendAs(t, addr, "apache-kafka-java")
	send(produceRequest(10), produceRequest(2*readBufferBytes))
	first := <-requests
	first.conn.drain()
	first.Reply(first.Body.ResponseKind())
	server.Finish(t.Context())
	for range 20 {
		_, err := conn.Write(encodedRequest(produceRequest(10)))
		must.NoError(t, err)
	}
	readAnswer(t, conn)
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the connection ends with %v", err)
	}
	if len(requests) > 0 {
		t.Error("a request is handled, and not answered")
	}
}

// See ResetConnection.
func TestAStopResetsAConnectionBeforeItsFirstAnswer(t *testing.T) {
	server, addr, _ := holding(t)
	conn, _ := sendAs(t, addr, "kgo")
	must.NoError(t, server.Close(t.Context()))
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("the connection ends with %v", err)
	}
}

// The reader is within a frame when the stop begins, and has all its bytes.
func TestARequestThatIsReadDuringAStopIsNotHandled(t *testing.T) {
	server, addr, requests := holding(t)
	sendAs(t, addr, "kgo")
	c := server.connections()[0]
	c.drain()
	if err := c.dispatch(&Request{Key: keyProduce, Version: 9, Body: produceRequest(10), conn: c}); err == nil || len(requests) > 0 {
		t.Errorf("it is handled: %v", err)
	}
}

func TestARefusalOfAcks0DropsNoOtherAnswer(t *testing.T) {
	_, addr, requests := holding(t)
	conn, send := sendAs(t, addr, "librdkafka")
	send(produceRequest(10))
	first := <-requests
	refused := &Request{Key: keyProduce, Version: 3, Body: &kmsg.ProduceRequest{Version: 3}, Origin: first.Origin, conn: first.conn}
	must.NoError(t, first.conn.dispatch(refused)) // as a reader with an open window does
	send(produceRequest(10))
	first.Reply(first.Body.ResponseKind())
	readAnswer(t, conn)
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the connection ends with %v", err)
	}
	if len(requests) > 0 {
		t.Error("a request is handled, and not answered")
	}
}

func TestAwaitUnrepeatable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, listener := pipeServer(t, ServerOptions{}, func(s *Server) {
			s.Handle(keyProduce, 0, 11, func(r *Request) {
				r.Unrepeatable()
				time.AfterFunc(time.Second, func() { r.Reply(r.Body.ResponseKind()) })
			})
			s.Handle(keyMetadata, 0, 12, func(*Request) {})
		})
		for _, request := range []kmsg.Request{produceRequest(10), metadataRequest("unanswered")} {
			client := listener.dial()
			defer client.Close()
			_, err := client.Write(encodedRequest(request))
			must.NoError(t, err)
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if server.AwaitUnrepeatable(ctx); time.Since(began).Round(100*time.Millisecond) != time.Second {
			t.Errorf("waited for %v", time.Since(began))
		}
	})
}

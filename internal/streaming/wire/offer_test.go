package wire

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

// stingy is an Authenticator whose sockets take at most so many bytes of an offer.
type stingy struct {
	anonymous
	takes  int
	writes atomic.Int32  // calls of Write
	began  chan struct{} // if not nil, Write sends to it and then waits for resume
	resume chan struct{}
}

type stingySocket struct {
	net.Conn
	of *stingy
}

func (s *stingy) Wrap(socket net.Conn, _ string) net.Conn { return stingySocket{socket, s} }

func (s stingySocket) Offer(p []byte) int {
	n, _ := s.Conn.Write(p[:min(len(p), s.of.takes)])
	return n
}

func (s stingySocket) Write(p []byte) (int, error) {
	if s.of.writes.Add(1); s.of.began != nil {
		s.of.began <- struct{}{}
		<-s.of.resume
	}
	return s.Conn.Write(p)
}

func TestTheWriterSendsWhatAnOfferLeaves(t *testing.T) {
	for _, test := range []struct{ takes, writes int }{{0, 1}, {9, 1}, {1000, 0}} {
		t.Run(fmt.Sprint(test.takes, " bytes"), func(t *testing.T) {
			sockets := &stingy{takes: test.takes}
			addr := startServer(t, ServerOptions{Authenticator: sockets}, func(s *Server) {
				s.Handle(3, 0, 12, func(r *Request) { r.Reply(echoTopic(r)) })
			})
			client := dial(t, addr)
			const count = 20
			for i := range count {
				got, err := client.Do(t.Context(), metadataRequest(fmt.Sprint(i)))
				if err != nil || *got.(*kmsg.MetadataResponse).ClusterID != fmt.Sprint(i) {
					t.Fatalf("request %d: %+v, %v", i, got, err)
				}
			}
			if got := int(sockets.writes.Load()); got != count*test.writes {
				t.Errorf("the writer wrote %d times for %d requests", got, count)
			}
		})
	}
}

func TestAnOfferDoesNotOvertakeTheWriter(t *testing.T) {
	sockets := &stingy{takes: 1000, began: make(chan struct{}, 2), resume: make(chan struct{})}
	requests := make(chan *Request)
	addr := startServer(t, ServerOptions{Authenticator: sockets}, func(s *Server) {
		s.Handle(3, 0, 12, func(r *Request) {
			if r.CorrelationID == 2 {
				r.Reply(echoTopic(r))
				close(sockets.resume)
				return
			}
			r.last = false // as if more had arrived
			requests <- r
		})
	})
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer func() { _ = conn.Close() }()
	_, _ = conn.Write(appendRequest(nil, metadataRequest("first"), 1, ""))
	first := <-requests
	first.Reply(echoTopic(first))
	<-sockets.began
	_, _ = conn.Write(appendRequest(nil, metadataRequest("second"), 2, ""))
	reader := bufio.NewReader(conn)
	for want := uint32(1); want <= 2; want++ {
		if frame, err := readFrame(reader, 1000, nil, allocate); err != nil || binary.BigEndian.Uint32(frame) != want {
			t.Fatalf("answer %d: % x, %v", want, frame, err)
		}
	}
}

func TestALateAnswerIsOffered(t *testing.T) {
	sockets, requests := &stingy{takes: 1000}, make(chan *Request, 1)
	client := dial(t, startServer(t, ServerOptions{Authenticator: sockets}, func(s *Server) {
		s.Handle(3, 0, 12, func(r *Request) { requests <- r })
	}))
	go func() {
		r := <-requests
		for r.timing.handled.Load() == 0 {
			runtime.Gosched()
		}
		r.Reply(echoTopic(r))
	}()
	if _, err := client.Do(t.Context(), metadataRequest("late")); err != nil || sockets.writes.Load() != 0 {
		t.Errorf("the writer wrote %d times: %v", sockets.writes.Load(), err)
	}
}

func TestManyLateAnswersAreLeftToTheWriters(t *testing.T) {
	var offers lateOffers
	for i := range 4 * lateOffersPerMs {
		ms, place := i/(2*lateOffersPerMs), i%(2*lateOffersPerMs)
		if got := offers.take(time.UnixMilli(int64(ms))); got != (place < lateOffersPerMs) {
			t.Errorf("answer %d of millisecond %d is offered: %v", place, ms, got)
		}
	}
}

func TestAClientOffersItsRequests(t *testing.T) {
	addr := startServer(t, ServerOptions{}, func(s *Server) { s.Handle(3, 0, 12, func(r *Request) { r.Reply(echoTopic(r)) }) })
	for _, takes := range []int{0, 9, 1000} {
		conn, err := net.Dial("tcp", addr)
		must.NoError(t, err)
		sockets := &stingy{takes: takes}
		client := NewClient(stingySocket{conn, sockets}, ClientOptions{})
		t.Cleanup(client.Close)
		ask := func(name string) {
			if got, err := client.Do(t.Context(), metadataRequest(name)); err != nil || *got.(*kmsg.MetadataResponse).ClusterID != name {
				t.Errorf("%d bytes, request %s: %+v, %v", takes, name, got, err)
			}
		}
		if ask("alone"); (sockets.writes.Load() == 0) != (takes == 1000) {
			t.Errorf("%d bytes: the writer wrote %d times", takes, sockets.writes.Load())
		}
		var askers sync.WaitGroup
		for asker := range 3 {
			askers.Go(func() {
				for i := range 50 {
					ask(fmt.Sprint(asker, "-", i))
				}
			})
		}
		askers.Wait()
	}
}

package wire

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

// pipes is a listener whose connections are in memory, for tests with simulated time.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	conn, open := <-p
	if !open {
		return nil, net.ErrClosed
	}
	return conn, nil
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return nil }

func (p pipes) dial() net.Conn {
	client, server := net.Pipe()
	p <- server
	return client
}

// pipeServer starts a server, and closes it at the end of the test. The test closes its clients
// first.
func pipeServer(t *testing.T, options ServerOptions, register func(*Server)) (*Server, pipes) {
	server, listener := NewServer(options), make(pipes)
	register(server)
	server.Serve(listener, "PLAINTEXT")
	server.Enable()
	t.Cleanup(func() {
		close(listener)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_ = server.Close(ctx)
	})
	return server, listener
}

func encodedRequest(request kmsg.Request) []byte { return appendRequest(nil, request, 1, "test") }

// answering registers handlers. Metadata responses have a cluster id of the given size, and are
// counted in handled.
func answering(size int, handled *atomic.Int64) func(*Server) {
	id := strings.Repeat("x", size)
	return func(s *Server) {
		s.Handle(keyMetadata, 0, 12, func(r *Request) {
			handled.Add(1)
			response := r.Body.ResponseKind().(*kmsg.MetadataResponse)
			response.ClusterID = &id
			r.Reply(response)
		})
		s.Handle(keyProduce, 0, 11, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
	}
}

const keyMetadata = 3

// Clients send requests without reading the answers. The server stops serving them when the answers
// reach the limit of the connection or of the whole server. Each connection may exceed the server's
// limit by one request.
func TestUnreadAnswersAreBounded(t *testing.T) {
	const answer = 1 << 20
	for _, test := range []struct {
		name                string
		connections         int
		perConnection, all  int
		leastHandled, bound int64
	}{
		{"one connection", 1, 10 * answer, 1000 * answer, 10, 11},
		{"all connections", 10, 10 * answer, 20 * answer, 20, 20 + 10},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var handled atomic.Int64
				_, listener := pipeServer(t, ServerOptions{MaxInFlightBytes: test.perConnection, MaxMemoryBytes: int64(test.all)}, answering(answer, &handled))
				for range test.connections {
					client := listener.dial()
					defer client.Close()
					go func() {
						for err := error(nil); err == nil; {
							_, err = client.Write(encodedRequest(metadataRequest("x")))
						}
					}()
				}
				time.Sleep(time.Second)
				if got := handled.Load(); got < test.leastHandled || got > test.bound {
					t.Errorf("%d requests were answered, want %d to %d", got, test.leastHandled, test.bound)
				}
			})
		})
	}
}

func TestClientsOnNarrowLinksAreAnsweredWhileMemoryIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handled atomic.Int64
		_, listener := pipeServer(t, ServerOptions{MaxMemoryBytes: 2 << 20}, answering(1, &handled))
		clients := []net.Conn{listener.dial(), listener.dial(), listener.dial()}
		for _, client := range clients {
			defer client.Close()
			go func() {
				for part := range slices.Chunk(encodedRequest(produceRequest(2<<20)), 50_000) {
					time.Sleep(time.Second)
					_, _ = client.Write(part) // readAnswer notices a failure
				}
			}()
		}
		var reading sync.WaitGroup
		for _, client := range clients {
			reading.Go(func() { readAnswer(t, client) })
		}
		reading.Wait()
	})
}

func TestUrgentRequestsDoNotWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, listener := pipeServer(t, ServerOptions{}, func(s *Server) {
			s.Handle(keyMetadata, 0, 12, func(r *Request) {
				r.Urgent()
				r.Reply(r.Body.ResponseKind())
			})
		})
		server.memory.held.Store(server.memory.limit)
		client, began := listener.dial(), time.Now()
		defer client.Close()
		for range 3 {
			_, err := client.Write(encodedRequest(metadataRequest("x")))
			must.NoError(t, err)
			synctest.Wait()
			readAnswer(t, client)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("they have waited for %v", waited)
		}
	})
}

// Clients that stop within a frame, or do not read, fill the server's memory. Another client's
// large request waits only until they are closed, and that of another broker not at all.
func TestSlowClientsMakeRoom(t *testing.T) {
	large := encodedRequest(produceRequest(4 << 20))
	for name, stall := range map[string]func(net.Conn){
		"within a frame": func(client net.Conn) { _, _ = client.Write(large[:3<<20]) },
		"unread answers": func(client net.Conn) { _, _ = client.Write(encodedRequest(metadataRequest("x"))) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var handled atomic.Int64
				server, listener := pipeServer(t, ServerOptions{MaxMemoryBytes: 8 << 20}, answering(4<<20, &handled))
				server.SetLimits(ConnectionLimits{Connections: 100, PerIP: 100, CreationRate: -1, Protected: "BROKERS"})
				brokers := make(pipes)
				defer close(brokers)
				server.Serve(brokers, "BROKERS")
				for range 2 {
					client := listener.dial()
					defer client.Close()
					go stall(client)
				}
				synctest.Wait()
				if !server.memory.short() {
					t.Fatalf("%d bytes are held: memory is not short", server.memory.held.Load())
				}
				began := time.Now()
				broker := brokers.dial()
				defer broker.Close()
				go func() { _, _ = broker.Write(large) }()
				readAnswer(t, broker)
				if waited := time.Since(began); waited > 0 {
					t.Errorf("another broker waited for %v", waited)
				}
				client := listener.dial()
				defer client.Close()
				go func() { _, _ = client.Write(large) }()
				readAnswer(t, client)
				if waited := time.Since(began); waited < partTime || waited > 3*partTime {
					t.Errorf("another client waited for %v", waited)
				}
				synctest.Wait()
				if held := server.memory.held.Load(); held != 0 {
					t.Errorf("%d bytes still count when all is answered", held)
				}
			})
		})
	}
}

// The beginnings of large requests fill the memory before any has arrived whole.
func TestLargeRequestsDoNotWaitForEachOther(t *testing.T) {
	large := encodedRequest(produceRequest(2 << 20))
	synctest.Test(t, func(t *testing.T) {
		_, listener := pipeServer(t, ServerOptions{MaxMemoryBytes: 3 << 20}, answering(0, new(atomic.Int64)))
		var clients sync.WaitGroup
		for range 20 {
			client := listener.dial()
			defer client.Close()
			clients.Go(func() {
				_, _ = client.Write(large[:200<<10])
				time.Sleep(time.Second)
				_, _ = client.Write(large[200<<10:])
				readAnswer(t, client) // immediately: a pipe has no buffer, so a client that reads later is slow
			})
		}
		clients.Wait()
	})
}

// Large requests reuse the buffers of earlier ones.
func TestLargeFramesReuseTheirMemory(t *testing.T) {
	if poolsForget {
		t.Skip("needs pools that keep their buffers: run it without -race")
	}
	addr := startServer(t, ServerOptions{}, func(s *Server) {
		s.Handle(keyProduce, 0, 11, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
	})
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer conn.Close()
	const size, count = 6 << 20, 20
	frame := encodedRequest(produceRequest(size))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range count {
		if _, err := conn.Write(frame); err != nil {
			t.Fatal(err)
		}
		readAnswer(t, conn)
	}
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > count*size/2 {
		t.Errorf("%d MiB are allocated for %d requests of %d MiB", allocated>>20, count, size>>20)
	}
}

// The buffer of a frame grows with the bytes received, whatever size was announced.
func TestNextCapacity(t *testing.T) {
	for _, size := range []int{1, firstAllocation, firstAllocation + 1, 6_000_000, 100 << 20} {
		copied := 0
		for have := 0; have < size; {
			next := nextCapacity(size, have)
			if next <= have || next > max(8*have, firstAllocation) && next > 8*have+8 {
				t.Fatalf("of %d bytes, %d have come: %d are allocated", size, have, next)
			}
			copied += have
			have = next
		}
		if copied > size/6 {
			t.Errorf("a frame of %d bytes copies %d on its way", size, copied)
		}
	}
}

func readAnswer(t *testing.T, conn net.Conn) {
	t.Helper()
	var length [4]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(length[:]))); err != nil {
		t.Fatal(err)
	}
}

func produceRequest(size int) *kmsg.ProduceRequest {
	request := kmsg.NewPtrProduceRequest()
	request.SetVersion(9)
	request.Acks = 1
	partition := kmsg.ProduceRequestTopicPartition{Records: make([]byte, size)}
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{partition}}}
	return request
}

// Together the requests take minutes. None is given up, and those that wait take no memory from the others.
func TestLargeRequestsWaitForAsLongAsItTakes(t *testing.T) {
	const size, limit, producers = 4 << 20, 10 << 20, 40
	large := encodedRequest(produceRequest(size))
	synctest.Test(t, func(t *testing.T) {
		server, listener := pipeServer(t, ServerOptions{MaxMemoryBytes: limit, MaxIdle: 30 * time.Second}, answering(0, new(atomic.Int64)))
		var clients sync.WaitGroup
		var unanswered atomic.Int64 // bytes that the server has read
		for range producers {
			client := listener.dial()
			defer client.Close()
			clients.Go(func() {
				for part := range slices.Chunk(large, 32<<10) {
					time.Sleep(100 * time.Millisecond)
					if _, err := client.Write(part); err != nil {
						t.Errorf("a request is given up: %v", err)
						return
					}
					if read := unanswered.Add(int64(len(part))); read > limit+size+producers*(firstAllocation+readBufferBytes) {
						t.Errorf("the server holds %d bytes", read)
						return
					}
				}
				readAnswer(t, client)
				unanswered.Add(int64(-len(large)))
			})
		}
		clients.Wait()
		if synctest.Wait(); server.memory.held.Load() != 0 {
			t.Errorf("%d bytes still count", server.memory.held.Load())
		}
	})
}

func TestAStopEndsTheWaitForMemory(t *testing.T) {
	large := encodedRequest(produceRequest(2 << 20))
	synctest.Test(t, func(t *testing.T) {
		server, listener := pipeServer(t, ServerOptions{}, answering(0, new(atomic.Int64)))
		server.memory.held.Add(defaultMemoryBytes)
		var clients sync.WaitGroup
		for range 3 {
			client := listener.dial()
			defer client.Close()
			clients.Go(func() {
				if _, err := client.Write(large); err == nil {
					t.Error("a request was read without memory")
				}
			})
		}
		time.Sleep(time.Minute)
		for _, c := range server.connections() {
			c.drain()
		}
		clients.Wait()
	})
}

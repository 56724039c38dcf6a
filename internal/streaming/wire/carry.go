package wire

import (
	"bytes"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
)

// Outcome is the result of a carried request.
type Outcome struct {
	Response kmsg.Response // nil: there is none (Produce with acks=0), or the connection was closed
	Closed   bool          // the handler closed the connection
}

// Carrier brings requests to a server without sockets, for the simulator. One thread uses it.
type Carrier struct {
	// Waits reports whether a request's handler may wait without a call of Hold. It may be nil.
	Waits func(*Request) bool

	server *Server
	spawn  func(task func())
	held   map[line][]*Request // the requests that wait after one that holds its connection
}

// line is a connection of a Carrier.
type line struct {
	clientID   string
	connection uint64
}

// Carrier returns a carrier. spawn begins a task that may wait.
func (s *Server) Carrier(spawn func(task func())) *Carrier {
	return &Carrier{server: s, spawn: spawn, held: map[line][]*Request{}}
}

// Holds reports whether a connection's next request would wait behind an earlier one.
func (c *Carrier) Holds(clientID string, connection uint64) bool {
	_, held := c.held[line{clientID, connection}]
	return held
}

// handle does what the reader of a connection does.
func (c *Carrier) handle(r *Request) {
	on := line{r.ClientID, r.Connection}
	if waiting, held := c.held[on]; held {
		c.held[on] = append(waiting, r)
		return
	}
	if handle := c.server.apis[r.Key].handle; c.Waits != nil && c.Waits(r) {
		r.Hold(func() { handle(r) })
	} else if handle(r); r.rest == nil {
		return
	}
	c.held[on] = nil
	c.spawn(func() {
		r.resume()
		waiting := c.held[on]
		delete(c.held, on)
		for _, next := range waiting {
			c.handle(next)
		}
	})
}

// Carry calls a request's handler. The request and the
// response are encoded and decoded as on a real connection. Carry calls done once, on the goroutine
// on which the handler answers, possibly before Carry returns. connection becomes
// Request.Connection. hangUp tells the handler that the client no longer waits; the handler must
// still answer.
func (c *Carrier) Carry(request kmsg.Request, clientID, listener string, connection uint64, done func(Outcome)) (hangUp func(), err error) {
	api := c.server.apis[request.Key()]
	if api == nil || request.GetVersion() < api.Min || request.GetVersion() > api.Max {
		return nil, fmt.Errorf("%s version %d is not served", kmsg.NameForKey(request.Key()), request.GetVersion())
	}
	body := api.body(request.GetVersion())
	if err := readBody(body, appendBody(nil, request)); err != nil {
		return nil, err
	}
	r := &Request{
		Key: request.Key(), Version: request.GetVersion(), ClientID: clientID, Body: body,
		Origin: &access.Origin{Principal: access.Anonymous, Listener: listener}, Connection: connection, carried: &carried{done: done},
	}
	c.handle(r)
	return func() { r.carried.hangUp(r) }, nil
}

// carried replaces the connection of one request.
type carried struct {
	done func(Outcome)
	mu   sync.Mutex // guards the request's finished and onClose
	gone bool       // hangUp was called
}

// end marks the request as finished.
func (c *carried) end(r *Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.finished {
		panic(fmt.Sprintf("wire: %s answered twice", kmsg.NameForKey(r.Key)))
	}
	r.finished = true
	r.onClose = nil
}

func (c *carried) close(r *Request) {
	c.end(r)
	c.done(Outcome{Closed: true})
}

func (c *carried) finish(r *Request, a answer) {
	c.end(r)
	if a.encoded == nil {
		c.done(Outcome{})
		return
	}
	frame := gathered{}
	if a.raw != nil {
		if _, err := a.raw.WriteTo(&frame, *a.encoded); err != nil {
			panic(fmt.Sprintf("wire: a carried answer to %s cannot be read: %v", kmsg.NameForKey(r.Key), err))
		}
		a.raw.Release()
	} else {
		frame.Buffer.Write(*a.encoded)
	}
	putBuffer(a.encoded)
	response := r.Body.ResponseKind()
	const prefix = 8 // size and correlation id
	if err := readResponse(response, frame.Bytes()[prefix:]); err != nil {
		panic(fmt.Sprintf("wire: the answer to %s version %d does not decode: %v", kmsg.NameForKey(r.Key), r.Version, err))
	}
	c.done(Outcome{Response: response})
}

func (c *carried) onClose(r *Request, f func()) {
	c.mu.Lock()
	gone := c.gone
	if !gone && !r.finished {
		r.onClose = f
	}
	c.mu.Unlock()
	if gone {
		f()
	}
}

func (c *carried) hangUp(r *Request) {
	c.mu.Lock()
	told := r.onClose
	c.gone, r.onClose = true, nil
	c.mu.Unlock()
	if told != nil {
		told()
	}
}

// gathered collects the bytes that would go to a socket.
type gathered struct {
	net.Conn // nil: an answer is only written
	bytes.Buffer
}

func (g *gathered) Read(p []byte) (int, error)  { return g.Buffer.Read(p) }
func (g *gathered) Write(p []byte) (int, error) { return g.Buffer.Write(p) }
func (g *gathered) Close() error                { return nil }

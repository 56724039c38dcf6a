package streaming

import (
	"errors"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// isolated reports whether a node is cut off from any other.
func (n *network) isolated(who node) bool {
	for cut := range n.cut {
		if cut[0] == who || cut[1] == who {
			return true
		}
	}
	return false
}

// split reports whether two nodes are cut off from each other, in one direction at least.
func (n *network) split(a, b node) bool { return n.cut[[2]node{a, b}] || n.cut[[2]node{b, a}] }

// blocks reports whether a client's attempt to connect gets no answer.
func (n *network) blocks(client, server node) bool {
	return n.split(client, server) || n.drops(client, server)
}

// drops reports whether a connection leads to the port that is closed.
func (n *network) drops(client, server node) bool {
	return n.closedPort != nil && server == node(n.closedPort.id) && client != server
}

// node is who messages come from and go to.
type node int

const (
	ensembleNode    node = 0
	firstClient     node = 1000
	firstMember     node = 2000
	firstTransactor node = 3000
	firstConsumer   node = 4000
	standbyNode     node = 5000 // all brokers of a standby, in its source's network
)

var (
	errRefused error = syscall.ECONNREFUSED
	errTimeout       = errors.New("no answer in time")
)

type network struct {
	w     *world
	cut   map[[2]node]bool
	conns uint64
	// saturated has the leaders and followers between which records crawl.
	saturated map[[2]node]bool
	// locked fails the logins of brokers on new connections.
	locked bool
	// closedPort is a broker that no other node can call. Its own calls work.
	closedPort *broker
	// restarted is the last connection from before all clients restarted. Nothing reaches them on those.
	restarted uint64
	// dropped has the messages between brokers that TCP repeats after a cut, oldest first. Only a script keeps them.
	dropped []func()
	// ensembleHost is the broker that shares its machine's link with the ensemble; nil: none.
	ensembleHost *broker
}

func newNetwork(w *world) *network { return &network{w: w, cut: map[[2]node]bool{}} }

// conn is one connection: messages arrive in order, until it breaks.
type conn struct {
	n              *network
	id             uint64
	client, server node
	broken         bool
	last           map[node]time.Duration // arrival of the last message, by receiver
	born           int                    // incarnation of the serving broker
	lost           func()                 // is called when the connection breaks although the nodes can reach each other; may be nil
	up, down       stream                 // from the client, and to it
	abandoned      bool                   // by the client
}

func (n *network) connect(client, server node) *conn {
	n.conns++
	c := &conn{n: n, id: n.conns, client: client, server: server, last: map[node]time.Duration{}}
	if b := n.w.processOf(server); b != nil {
		c.born = b.incarnation
	}
	return c
}

// link is a client's way to a server: its present connection.
type link struct {
	n        *network
	from, to node
	conn     *conn
	served   uint64 // the newest connection on which a request has arrived
	serving  uint64 // the connection of the request that is being served
}

func (n *network) link(from, to node) *link { return &link{n: n, from: from, to: to} }

func (l *link) reset() { l.conn = nil }

// lost reports whether the connection has broken.
func (l *link) lost() bool {
	server := l.n.w.processOf(l.to)
	return l.conn == nil || l.conn.broken || server != nil && l.conn.born != server.incarnation
}

// delay draws how long a message takes.
func (n *network) delay() time.Duration {
	w := n.w
	if !w.Calm && w.OneIn(w.config.slowOneIn) {
		return w.Between(5*time.Millisecond, w.config.slowMax)
	}
	return w.Between(100*time.Microsecond, 3*time.Millisecond)
}

// distance returns what the way between two zones adds to a delay.
func (n *network) distance(from, to node) time.Duration {
	of := func(who node) time.Duration {
		if b := n.machineOf(who); b != nil {
			return b.distance
		}
		return 0
	}
	return (of(from) - of(to)).Abs()
}

// origin is the state of a message's sender at that moment.
type origin struct {
	step               uint64
	incarnation, boots int
}

// carry sends a message. Only the payload's size matters; nil is a small one.
func (c *conn) carry(from, to node, payload any, arrive func()) {
	sender, sent := c.n.w.processOf(from), origin{}
	if sender != nil {
		sent = origin{sender.stepNo, sender.incarnation, sender.boots}
	}
	c.transmit(from, to, payload, func() {
		c.broken = c.broken || (sender != nil && sender.boots != sent.boots)
		c.deliver(from, to, sent, arrive)
	})
}

// deliver takes a message that has left its sender's machine.
func (c *conn) deliver(from, to node, sent origin, arrive func()) {
	n := c.n
	if c.broken {
		return
	}
	at := max(n.w.Now()+n.delay()+n.distance(from, to), c.last[to]+time.Microsecond)
	c.last[to] = at
	sender := n.w.processOf(from)
	lost := !n.w.Calm && n.w.OneIn(n.w.config.breakOneIn)
	n.w.At(at, func() {
		if sender != nil && sender.aborted[sent.step] || to >= firstClient && c.id <= n.restarted {
			c.broken = true
			return
		}
		if n.w.config.scripted && c.lost != nil && n.cut[[2]node{from, to}] {
			n.dropped = append(n.dropped, func() {
				if sender.incarnation == sent.incarnation {
					c.deliver(from, to, sent, arrive)
				}
			})
			return
		}
		if lost || n.cut[[2]node{from, to}] || n.drops(c.client, c.server) {
			// What was sent later on this connection does not arrive either.
			c.broken = true
			if lost && c.lost != nil {
				c.lost()
			}
			return
		}
		if c.broken {
			return
		}
		arrive()
	})
}

// retransmit follows a change of the cuts.
func (n *network) retransmit() {
	dropped := n.dropped
	n.dropped = nil
	for _, send := range dropped {
		send()
	}
}

// call sends a request and hands its outcome to done, once, in the caller's context. serve
// runs in the server's; it replies at most once, whenever it likes.
func (l *link) call(timeout time.Duration, serve func(reply func(any)), done func(answer any, err error)) {
	n, w := l.n, l.n.w
	caller, server := w.processOf(l.from), w.processOf(l.to)
	if caller != nil && caller.dying {
		return
	}
	finished := false
	asker := 0
	if caller != nil {
		asker = caller.incarnation
	}
	var mine *conn
	finish := func(answer any, err error) {
		if finished || caller != nil && caller.incarnation != asker {
			return // the process that asked has ended
		}
		finished = true
		if err != nil && l.conn == mine {
			l.conn = nil
		}
		done(answer, err)
	}
	if l.lost() {
		if server != nil && !server.listening() {
			if n.blocks(l.from, l.to) {
				w.inProcess(caller, timeout, func() { finish(nil, errTimeout) })
			} else {
				w.inProcess(caller, n.delay(), func() { finish(nil, errRefused) })
			}
			return
		}
		l.conn = n.connect(l.from, l.to)
	}
	mine = l.conn
	born := mine.born
	mine.carry(l.from, l.to, nil, func() {
		if l.to == ensembleNode {
			// A session moves with its connection: requests on an earlier one are refused.
			if mine.id < l.served {
				mine.broken = true
				return
			}
			l.served = mine.id
		}
		if server != nil && (server.incarnation != born || !server.up) {
			mine.broken = true // a reset
			w.inProcess(caller, n.delay(), func() { finish(nil, errRefused) })
			return
		}
		w.inProcess(server, 0, func() {
			l.serving = mine.id
			serve(func(answer any) {
				if server != nil && server.dying {
					return
				}
				mine.carry(l.to, l.from, answer, func() { w.inProcess(caller, 0, func() { finish(answer, nil) }) })
			})
		})
	})
	w.inProcess(caller, timeout, func() { finish(nil, errTimeout) })
}

// inProcess runs do in a broker after a delay. It does not run if that incarnation has ended, and
// runs later if it is paused. nil is a process without faults.
func (w *world) inProcess(b *broker, delay time.Duration, do func()) {
	if b == nil {
		if delay == 0 {
			do()
		} else {
			w.After(delay, do)
		}
		return
	}
	incarnation := b.incarnation
	arrive := func() {
		if b.incarnation == incarnation && b.up {
			b.step(do)
		}
	}
	if delay == 0 {
		arrive()
	} else {
		w.After(delay, arrive)
	}
}

func (w *world) processOf(n node) *broker {
	if n >= 1 && int(n) <= len(w.brokers) {
		return w.brokers[n-1]
	}
	return nil
}

// requestOnWire encodes a request, and returns what the other side decodes.
func requestOnWire[R kmsg.Request](request R) R {
	decoded := kmsg.RequestForKey(request.Key())
	decoded.SetVersion(request.GetVersion())
	if err := decoded.ReadFrom(request.AppendTo(nil)); err != nil {
		panic(err)
	}
	return decoded.(R)
}

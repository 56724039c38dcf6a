package admin

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Lines are idle connections to some addresses, with which a fence is tested.
type Lines struct {
	addresses []string
	conns     [][len(greetings)]listening
}

// greetings get an answer from a broker without and with TLS, even if that is a refusal.
var greetings = [...]func(net.Conn){
	func(c net.Conn) {
		if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err == nil {
			_, _ = c.Read(make([]byte, 1)) // c notes the result
		}
	},
	func(c net.Conn) { _ = tls.Client(c, &tls.Config{ServerName: "probe"}).Handshake() },
}

// DialLines connects to those addresses that accept it, and sends nothing.
func DialLines(addresses []string) *Lines {
	lines := &Lines{addresses, make([][len(greetings)]listening, len(addresses))}
	ctx, cancel := context.WithTimeout(context.Background(), firstDialWait)
	defer cancel()
	lines.each(func(address string, c *listening, _ func(net.Conn)) {
		c.Conn, _ = new(net.Dialer).DialContext(ctx, "tcp", address) // after an error, Conn is nil
	})
	return lines
}

func (l *Lines) each(do func(address string, c *listening, greet func(net.Conn))) {
	var all sync.WaitGroup
	for i, address := range l.addresses {
		for j, greet := range greetings {
			all.Go(func() { do(address, &l.conns[i][j], greet) })
		}
	}
	all.Wait()
}

// Answering returns the addresses from which something comes back, and closes the lines. A proxy without a broker
// behind it accepts connections, too.
func (l *Lines) Answering() (open []string) {
	defer l.Close()
	l.each(func(_ string, c *listening, greet func(net.Conn)) {
		if c.Conn != nil && c.SetDeadline(time.Now().Add(firstDialWait)) == nil {
			greet(c)
		}
	})
	for i, address := range l.addresses {
		if l.conns[i][0].got || l.conns[i][1].got {
			open = append(open, address)
		}
	}
	return open
}

// Close may be repeated.
func (l *Lines) Close() {
	l.each(func(_ string, c *listening, _ func(net.Conn)) {
		if c.Conn != nil {
			c.Close()
		}
	})
}

// listening notes whether a byte has arrived.
type listening struct {
	net.Conn
	got bool
}

func (l *listening) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	l.got = l.got || n > 0
	return n, err
}

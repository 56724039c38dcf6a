package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Answering returns those addresses at which a server sends something back, with or without TLS. A proxy without a
// broker behind it accepts connections, too.
func Answering(ctx context.Context, addresses []string) (open []string) {
	ctx, cancel := context.WithTimeout(ctx, firstDialWait)
	defer cancel()
	greetings := []func(net.Conn){
		func(c net.Conn) {
			if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err == nil {
				_, _ = c.Read(make([]byte, 1)) // c notes the result
			}
		},
		func(c net.Conn) { _ = tls.Client(c, &tls.Config{ServerName: "probe"}).Handshake() }, // a refusal is an answer
	}
	heard := make([][2]listening, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		for j, greet := range greetings {
			asking.Go(func() {
				c := &heard[i][j]
				var err error
				if c.Conn, err = new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
					defer c.Close()
					if c.SetDeadline(time.Now().Add(firstDialWait)) == nil {
						greet(c)
					}
				}
			})
		}
	}
	asking.Wait()
	for i, address := range addresses {
		if heard[i][0].got || heard[i][1].got || errors.Is(ctx.Err(), context.Canceled) {
			open = append(open, address)
		}
	}
	return open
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

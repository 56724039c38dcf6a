package broker

import (
	"io"
	"net"
	"sync"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/metadata"
)

// ensembleProxy passes connections on, except for those that it has been told to drop.
type ensembleProxy struct {
	sync.Mutex
	open []net.Conn
	drop int
}

func (p *ensembleProxy) serve(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		p.Lock()
		p.drop--
		dropped := p.drop >= 0
		p.open = append(p.open, near)
		p.Unlock()
		go func() {
			defer near.Close()
			if dropped {
				return
			}
			if far, err := net.Dial("tcp", target); err == nil {
				go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
				_, _ = io.Copy(near, far)
			}
		}()
	}
}

// restart closes all connections, and the next few.
func (p *ensembleProxy) restart(drop int) {
	p.Lock()
	defer p.Unlock()
	for _, conn := range p.open {
		_ = conn.Close()
	}
	p.drop = drop
}

func (p *ensembleProxy) works() bool {
	p.Lock()
	defer p.Unlock()
	return p.drop < 0
}

func TestSessionsOutlastTheRestartOfAProxy(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	var proxy ensembleProxy
	listener := porttest.Listen(t)
	go proxy.serve(listener, c.servers)
	c.servers = listener.Addr().String()
	brokers := []*Broker{c.start(1), c.start(2)}
	defer c.shutdown(1)
	defer c.shutdown(2)
	c.awaitAlive(2)
	sessions := []zkclient.Session{brokers[0].Session(), brokers[1].Session()}

	proxy.restart(24) // the clients' pauses add up to half a second
	c.until("the proxy works", proxy.works)
	for i, b := range brokers {
		must.NoError(t, b.session.Client().WaitConnected(t.Context()))
		if now := b.Session(); now.ID != sessions[i].ID {
			t.Errorf("broker %d has a new session", b.ID())
		}
	}
}

// The brokers do not wait for the timeout of a killed one's session, also if it was the controller, and the next one dies soon.
func TestSessionsOfKilledBrokersEnd(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 4, map[string]string{"zookeeper.session.timeout.ms": "60000"})
	c.crash(4)
	for left := 3; left > 1; left-- {
		c.awaitAlive(left)
		var controller int
		c.await("a controller", func(image *metadata.Image) bool {
			controller = int(image.ControllerID())
			return c.brokers[controller] != nil
		})
		c.crash(controller)
	}
	c.awaitAlive(1)
}

package gate

import (
	"cmp"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/socket"
	"understudy/internal/security/keystore/testkeys"
)

// impatient ends its side of a connection instead of reading.
type impatient struct{ *net.TCPConn }

func (c impatient) Read([]byte) (int, error) { return 0, cmp.Or(c.CloseWrite(), io.EOF) }

func TestNothingIsSignedForAClientThatHasLeft(t *testing.T) {
	ca, listener := testkeys.New(t), porttest.Listen(t)
	client := dial(t, listener.Addr().String())
	server, err := listener.Accept()
	must.NoError(t, err)
	_ = tls.Client(impatient{client.(*net.TCPConn)}, withName(ca.Client("alice"))).Handshake()
	for !socket.ClosedByPeer(server) {
		runtime.Gosched()
	}
	New(Config{}).secure(&Security{Endpoint: endpoint(t, ca)}, server, func() {}, nil)
	if answer, _ := io.ReadAll(client); len(answer) > 0 {
		t.Errorf("it gets %d bytes", len(answer))
	}
}

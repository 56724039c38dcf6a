// Package gozk connects clients of go-zookeeper for tests. It is not in package harness, because the product's
// module must not require that client.
package gozk

import (
	"io"
	"log"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"understudy/internal/checks/must"
)

// Quiet keeps the messages of go-zookeeper out of the test's output.
var Quiet = zk.WithLogger(log.New(io.Discard, "", 0))

// Connect returns a client, which is closed at the end of the test.
func Connect(t testing.TB, sessionTimeout time.Duration, servers ...string) *zk.Conn {
	t.Helper()
	conn, _, err := zk.Connect(servers, sessionTimeout, Quiet)
	must.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

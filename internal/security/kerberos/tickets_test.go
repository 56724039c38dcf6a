package kerberos

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"testing"

	"understudy/internal/checks/must"
)

// ApacheDS closes the connection if a request has an empty list of padata.
func TestFirstRequestHasNoEmptyList(t *testing.T) {
	kdc, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	s, err := open(t, func(c *Config) {
		realms := "[libdefaults]\ndefault_realm = R\nudp_preference_limit = 1\n[realms]\nR = {\nkdc = " + kdc.Addr().String() + "\n}\n"
		must.NoError(t, os.WriteFile(c.Path, []byte(realms), 0o600))
	})
	must.NoError(t, err)
	failed := make(chan error, 1)
	go func() {
		defer kdc.Close()
		_, _, err := s.ticket("other/h")
		failed <- err
	}()
	conn, err := kdc.Accept()
	must.NoError(t, err)
	var size uint32
	must.NoError(t, binary.Read(conn, binary.BigEndian, &size))
	asked, err := io.ReadAll(io.LimitReader(conn, int64(size)))
	must.NoError(t, err)
	must.NoError(t, conn.Close())

	const messageType, bodyTag = "\xa2\x03\x02\x01\x0a", "\xa4" // padata would be between them
	if !bytes.Contains(asked, []byte(messageType+bodyTag)) {
		t.Errorf("the request is % x", asked)
	}
	if <-failed == nil {
		t.Error("there is a ticket without an answer")
	}
}

package transport

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/znode"
)

// atFirstFrame calls a function, and ends the stream.
type atFirstFrame struct {
	Handler
	call func()
}

func (atFirstFrame) LinkChanged(LinkEvent) {}

func (h atFirstFrame) Frame(znode.MemberID, FrameType, []byte) error {
	h.call()
	return errors.ErrUnsupported
}

func TestWhichConnectionsAreBorrowed(t *testing.T) {
	for name, test := range map[string]struct {
		entries    byte
		login      *Login
		encryption *encryption
		want       bool
	}{
		"plain":                      {entries: 1, want: true},
		"an earlier version":         {},
		"a login is required":        {entries: 1, login: &Login{User: "a", Required: true}, want: true},
		"only this member logs in":   {entries: 1, login: &Login{User: "a"}},
		"only this member needs TLS": {entries: 1, encryption: &encryption{Security: &Security{AcceptPlain: true}}},
	} {
		transport, err := New(Options{Login: test.login, Logger: slog.New(slog.DiscardHandler)})
		must.NoError(t, err)
		lent := !test.want
		transport.encryption, transport.handler = test.encryption, atFirstFrame{call: func() { lent = transport.lentBy(2) != nil }}
		here, there := net.Pipe()
		go there.Write(EndFrame(BeginFrame(nil, FrameTouches), 0))
		transport.serveStream(here, Hello{From: 2, Entries: test.entries})
		if lent != test.want || transport.lentBy(2) != nil {
			t.Errorf("%s: borrowed: %v", name, lent)
		}
	}
}

func TestTLSWithoutAClientCertificateIsBorrowed(t *testing.T) {
	if e := (&encryption{Security: &Security{}}); !e.isMutual(tls.Server(nil, nil)) {
		t.Error("members with ssl.quorum.clientAuth=none need a connection from each side")
	}
}

package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

var memberPasswords = map[string]string{"member": "secret", "locked": ""}

func started(t *testing.T, config *Login) *login {
	l, err := config.start()
	if err != nil {
		t.Error(err)
	}
	return l
}

func TestLoginsThatFail(t *testing.T) {
	required := &Login{Passwords: memberPasswords, Required: true}
	for _, c := range []struct {
		connects, accepts *Login
		proved, admitted  string
	}{
		{&Login{User: "member", Password: "guess"}, required, "was not accepted", "wrong user or password"},
		{&Login{User: "member", Password: "guess"}, &Login{Passwords: memberPasswords}, "was not accepted", "wrong user or password"},
		{&Login{User: "other", Password: "secret"}, required, "was not accepted", "wrong user or password"},
		{&Login{User: "locked"}, required, "was not accepted", "wrong user or password"},
		{&Login{User: "member", Password: "secret"}, nil, "needs quorum.auth.enableSasl", "needs quorum.auth.enableSasl"},
	} {
		near, far := net.Pipe()
		admitted := make(chan error)
		go func() {
			_, err := started(t, c.accepts).admit(far, nil)
			far.Close()
			admitted <- err
		}()
		proved := started(t, c.connects).prove(near, "")
		near.Close()
		if other := <-admitted; !strings.Contains(fmt.Sprint(proved), c.proved) || !strings.Contains(fmt.Sprint(other), c.admitted) {
			t.Errorf("%+v: %v; %v", c.connects, proved, other)
		}
	}
}

func TestLoginChecksWhatTheOtherEndSends(t *testing.T) {
	sending := func(input *bytes.Buffer) io.ReadWriter {
		return struct {
			io.Reader
			io.Writer
		}{input, io.Discard}
	}
	login, input := started(t, &Login{User: "member", Password: "secret", Passwords: memberPasswords}), &bytes.Buffer{}
	must.NoError(t, errors.Join(writeToken(input, []byte(`nonce="1"`)), writeToken(input, []byte("rspauth=0"))))
	if err := login.prove(sending(input), ""); !strings.Contains(fmt.Sprint(err), "does not know the password") {
		t.Errorf("a wrong confirmation: %v", err)
	}
	if _, err := login.admit(sending(bytes.NewBufferString(passwordMagic+"\xff\xff")), nil); !errors.Is(err, errTokenLength) {
		t.Errorf("a long token: %v", err)
	}
	if _, err := login.admit(sending(bytes.NewBufferString(kerberosMagic)), nil); !strings.Contains(fmt.Sprint(err), "uses Kerberos") {
		t.Errorf("a ticket instead of a password: %v", err)
	}
}

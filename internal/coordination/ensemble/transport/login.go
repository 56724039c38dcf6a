package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"understudy/internal/coordination/digestmd5"
	"understudy/internal/security/kerberos"
)

// Login makes members prove to each other that they know a password (SASL DIGEST-MD5), or have a key of
// Kerberos (GSSAPI). It does not protect the traffic after the login; TLS does. A nil Login knows no user,
// and requires none.
type Login struct {
	Passwords map[string]string // of the users as which other members can connect
	Accepts   *kerberos.Config  // the service to which they can log in instead
	Required  bool              // a member that does not log in is refused

	// User and Password, or Proves, are those of this member. Without either it connects without a login.
	User, Password string
	Proves         *kerberos.Config
	// Service is the name of the others in Kerberos, as SERVICE/HOST. The host _HOST is that of each one.
	Service string
}

// login is the Login in use.
type login struct {
	*Login
	accepts, proves *kerberos.Service
}

func (l *Login) start() (started *login, err error) {
	if l == nil {
		return nil, nil
	}
	started = &login{Login: l}
	if l.Accepts != nil {
		if started.accepts, err = kerberos.New(*l.Accepts); err != nil {
			return nil, err
		}
	}
	if l.Proves != nil {
		started.proves, err = kerberos.New(*l.Proves)
	}
	return started, err
}

// isMutual reports whether accepted connections have a login, if this member dials with one.
func (l *login) isMutual() bool { return l == nil || l.Required || l.proves == nil && l.User == "" }

// A login precedes the hello, so members without one need not know of it. Each token follows its length,
// in two bytes:
//
//	connecting member:  passwordMagic             response                hello
//	other member:                      challenge            confirmation
//
//	connecting member:  kerberosMagic  ticket         choice         hello
//	other member:                              offer          empty
const (
	passwordMagic = "ustdSASL" // as long as helloMagic
	kerberosMagic = "ustdKRB5"
	tokenBytesMax = 48000 // Active Directory's limit for a ticket
)

// prove logs this member in on a connection that it has opened to a host, and checks that the other end
// knows the password or has its key, too.
func (l *login) prove(conn io.ReadWriter, host string) error {
	switch {
	case l != nil && l.proves != nil:
		return l.proveKey(conn, host)
	case l != nil && l.User != "":
		return l.provePassword(conn)
	}
	return nil
}

func (l *login) provePassword(conn io.ReadWriter) error {
	if _, err := io.WriteString(conn, passwordMagic); err != nil {
		return err
	}
	challenge, err := readToken(conn)
	if err != nil {
		return fmt.Errorf("no answer to the login; the other member needs quorum.auth.enableSasl: %w", err)
	}
	response, want, err := digestmd5.Respond(challenge, l.User, l.Password)
	if err != nil {
		return err
	}
	confirmation, err := exchangeToken(conn, response)
	if err != nil {
		return fmt.Errorf("the login as %q was not accepted: %w", l.User, err)
	}
	if string(confirmation) != want {
		return fmt.Errorf("the other end does not know the password of %q", l.User)
	}
	return nil
}

func (l *login) proveKey(conn io.ReadWriter, host string) error {
	service, at, _ := strings.Cut(l.Service, "/")
	if at == "_HOST" {
		at = strings.ToLower(host)
	}
	next := l.proves.Connect(service, at)
	token, err := next(nil)
	if err == nil {
		_, err = io.WriteString(conn, kerberosMagic)
	}
	for err == nil && token != nil {
		if token, err = exchangeToken(conn, token); err != nil {
			return fmt.Errorf("the login as %s was not accepted; the other member's log says why: %w", l.Proves.Principal, err)
		}
		token, err = next(token)
	}
	return err
}

// admit checks the login of an accepted connection, and reads its hello. isHost tells the hosts of members.
func (l *login) admit(conn io.ReadWriter, isHost func(string) bool) (Hello, error) {
	first := make([]byte, len(passwordMagic))
	_, err := io.ReadFull(conn, first)
	switch magic := string(first); {
	case err != nil:
		return Hello{}, err
	case magic != passwordMagic && magic != kerberosMagic:
		if l != nil && l.Required {
			return Hello{}, errors.New("it does not log in, which quorum.auth.serverRequireSasl demands")
		}
		return ReadHello(io.MultiReader(bytes.NewReader(first), conn))
	case l == nil:
		return Hello{}, errors.New("it logs in, which needs quorum.auth.enableSasl")
	case (magic == kerberosMagic) != (l.accepts != nil):
		err = errors.New("one of the two members uses Kerberos, and the other passwords")
	case magic == kerberosMagic:
		err = l.checkKey(conn, isHost)
	default:
		err = l.checkPassword(conn)
	}
	if err != nil {
		return Hello{}, fmt.Errorf("its login failed: %w", err)
	}
	return ReadHello(conn)
}

// checkKey admits the services on the members' hosts. Every user of the realm can get a ticket, so the
// ticket alone is not enough.
func (l *login) checkKey(conn io.ReadWriter, isHost func(string) bool) error {
	server := l.accepts.Accept()
	token, err := readToken(conn)
	for err == nil {
		var user string
		if token, user, err = server.Next(token); err != nil {
			break
		}
		if user != "" {
			if _, host, _ := strings.Cut(user, "/"); host == "" || !isHost(host) {
				return fmt.Errorf("%s is no service on a host of the server.N lines", user)
			}
			return writeToken(conn, nil)
		}
		token, err = exchangeToken(conn, token)
	}
	return err
}

func (l *login) checkPassword(conn io.ReadWriter) error {
	server := digestmd5.NewServer(l.Passwords)
	challenge, _, err := server.Next(nil)
	if err != nil {
		return err
	}
	response, err := exchangeToken(conn, challenge)
	if err != nil {
		return err
	}
	confirmation, _, err := server.Next(response)
	if err != nil {
		return err
	}
	return writeToken(conn, confirmation)
}

func exchangeToken(conn io.ReadWriter, token []byte) ([]byte, error) {
	if err := writeToken(conn, token); err != nil {
		return nil, err
	}
	return readToken(conn)
}

var errTokenLength = fmt.Errorf("a token has more than %d bytes", tokenBytesMax)

func writeToken(w io.Writer, token []byte) error {
	if len(token) > tokenBytesMax {
		return errTokenLength
	}
	_, err := w.Write(append(binary.LittleEndian.AppendUint16(nil, uint16(len(token))), token...))
	return err
}

func readToken(r io.Reader) ([]byte, error) {
	var length uint16
	if err := binary.Read(r, binary.LittleEndian, &length); err != nil {
		return nil, err
	}
	if length > tokenBytesMax {
		return nil, errTokenLength
	}
	token := make([]byte, length)
	_, err := io.ReadFull(r, token)
	return token, err
}

package kerberos

import (
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/service"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Login logs in one client.
type Login struct {
	service  *Service
	next     func(token []byte) (answer []byte, user string, err error)
	user     string
	key      types.EncryptionKey // protects the rest of the login
	sequence int64               // the number of the server's first message
}

// Accept begins the login of a client.
func (s *Service) Accept() *Login {
	l := &Login{service: s}
	l.next = l.checkTicket
	return l
}

// Next answers the client's next token. The user is "" until the client has logged in. After an
// error, or after a login, every further token is an error.
func (l *Login) Next(token []byte) (answer []byte, user string, err error) {
	defer func() {
		if cause := recover(); cause != nil { // the library expects whole messages
			answer, user, err = nil, "", fmt.Errorf("malformed token: %v", cause)
		}
	}()
	step := l.next
	l.next = func([]byte) ([]byte, string, error) { return nil, "", errors.New("the login is over") }
	return step(token)
}

// checkTicket takes the client's ticket. If the client asks for a proof that this is the right
// server, the answer has it. Otherwise the next step follows immediately.
func (l *Login) checkTicket(token []byte) ([]byte, string, error) {
	message, err := unframe(request, token)
	if err != nil {
		return nil, "", err
	}
	var r messages.APReq
	if err := r.Unmarshal(message); err != nil {
		return nil, "", err
	}
	if name := r.Ticket.SName.PrincipalNameString() + "@" + r.Ticket.Realm; name != l.service.config.Principal {
		return nil, "", fmt.Errorf("the client has a ticket for %s, and this server is %s", name, l.service.config.Principal)
	}
	keys, err := l.service.keys()
	if err != nil {
		return nil, "", err
	}
	answerFor(keys, uint32(r.Ticket.EncPart.KVNO), 1)
	settings := service.NewSettings(keys, service.MaxClockSkew(l.service.realms.LibDefaults.Clockskew), service.DecodePAC(false))
	if valid, _, err := service.VerifyAPREQ(&r, settings); !valid {
		return nil, "", fmt.Errorf("the client's ticket is not valid: %w", err)
	}
	ticket, sender := r.Ticket.DecryptedEncPart, r.Authenticator // the sender could claim another realm
	if l.user, err = l.service.user(ticket.CName.NameString, ticket.CRealm); err != nil {
		return nil, "", err
	}
	l.key, l.sequence = ticket.Key, sender.SeqNumber
	if len(sender.SubKey.KeyValue) > 0 {
		l.key = sender.SubKey
	}
	if len(sender.Cksum.Checksum) < 24 {
		return nil, "", errors.New("the client does not say what it needs (RFC 4121, 4.1.1)")
	}
	if binary.LittleEndian.Uint32(sender.Cksum.Checksum[20:])&gssapi.ContextFlagMutual == 0 {
		return l.offer(nil)
	}
	l.next = l.offer
	proof, err := prove(sender, ticket.Key)
	return proof, "", err
}

// prove returns what only a server that can read the ticket knows (RFC 4120, 5.5.2).
func prove(sender types.Authenticator, key types.EncryptionKey) ([]byte, error) {
	content, err := asn1.Marshal(messages.EncAPRepPart{CTime: sender.CTime, Cusec: sender.Cusec, SequenceNumber: sender.SeqNumber})
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(content, asnAppTag.EncAPRepPart), key, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	message, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: encrypted})
	return frame(reply, asn1tools.AddASNAppTag(message, asnAppTag.APREP)), err
}

// offer says how the later traffic can be protected.
func (l *Login) offer([]byte) ([]byte, string, error) {
	l.next = l.finish
	message, err := server.wrap(noLayer, l.key, l.sequence)
	return message, "", err
}

// finish takes the client's choice. If the client adds a name to act as, that has no effect.
func (l *Login) finish(token []byte) ([]byte, string, error) {
	if _, err := client.unwrap(token, l.key); err != nil {
		return nil, "", err
	}
	return nil, l.user, nil
}

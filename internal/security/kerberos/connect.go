package kerberos

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"strings"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Connect begins this server's own login to another one, such as kafka on a host. Each call of the
// result takes the other server's answer and returns the next message to send, or nil at the end.
func (s *Service) Connect(service, host string) func(answer []byte) ([]byte, error) {
	var key types.EncryptionKey
	steps := []func(answer []byte) ([]byte, error){
		func([]byte) (message []byte, err error) {
			name := cmp.Or(s.config.Peer, service)
			if !strings.Contains(name, "/") {
				name += "/" + s.nameOf(host)
			}
			ticket, session, err := s.ticket(name)
			if err != nil {
				return nil, fmt.Errorf("get a ticket for %s: %w", name, err)
			}
			message, key, err = s.present(ticket, session)
			return message, err
		},
		func(answer []byte) ([]byte, error) {
			if _, err := server.unwrap(answer, key); err != nil {
				return nil, err
			}
			return client.wrap(noLayer, key, 0)
		},
		func([]byte) ([]byte, error) { return nil, nil },
	}
	return func(answer []byte) ([]byte, error) {
		step := steps[0]
		steps = steps[1:]
		return step(answer)
	}
}

// nameOf returns the name of a host as it is in its principal.
func (s *Service) nameOf(host string) string {
	if name, known := s.names.Load(host); known {
		return name.(string)
	}
	address := host
	if net.ParseIP(host) == nil {
		if !s.realms.LibDefaults.DNSCanonicalizeHostname {
			return host
		}
		addresses, err := net.LookupHost(host)
		if err != nil {
			return host
		}
		address = addresses[0]
	}
	names, err := net.LookupAddr(address)
	if err != nil || len(names) == 0 {
		return host
	}
	name := fullName(host, strings.TrimSuffix(names[0], "."))
	s.names.Store(host, name)
	return name
}

// fullName chooses between a host and the name that DNS has for its address. As in Java (PrincipalName), DNS may name an
// address or complete a name, but it may not replace a name by another one.
func fullName(host, found string) string {
	if net.ParseIP(host) != nil || strings.HasPrefix(strings.ToLower(found), strings.ToLower(host)+".") {
		return found
	}
	return host
}

// present returns the first message to a server, and the key for the rest of the login.
func (s *Service) present(ticket messages.Ticket, session types.EncryptionKey) ([]byte, types.EncryptionKey, error) {
	var none types.EncryptionKey
	user, realm, _ := strings.Cut(s.config.Principal, "@")
	name, _ := types.ParseSPNString(user)
	sender, err := types.NewAuthenticator(realm, name)
	if err != nil {
		return nil, none, err
	}
	kind, err := crypto.GetEtype(session.KeyType)
	if err != nil {
		return nil, none, err
	}
	if err := sender.GenerateSeqNumberAndSubKey(session.KeyType, kind.GetKeyByteSize()); err != nil {
		return nil, none, err
	}
	needs := make([]byte, 24) // RFC 4121, 4.1.1
	needs[0] = 16
	binary.LittleEndian.PutUint32(needs[20:], gssapi.ContextFlagInteg)
	sender.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: needs}
	r, err := messages.NewAPReq(ticket, session, sender)
	if err != nil {
		return nil, none, err
	}
	message, err := r.Marshal()
	return frame(request, message), sender.SubKey, err
}

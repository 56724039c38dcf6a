package kerberos

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"

	krb5 "github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/krberror"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Connect begins this server's own login to another one, such as kafka on a host. Each call of the
// result takes the other server's answer and returns the next message to send, or nil at the end.
func (s *Service) Connect(service, host string) func(answer []byte) ([]byte, error) {
	var key types.EncryptionKey
	steps := []func(answer []byte) ([]byte, error){
		func([]byte) (message []byte, err error) {
			ticket, session, err := s.ticket(service, host)
			if err != nil {
				return nil, err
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

// ticket returns a ticket for another server, and the key that belongs to it. The library keeps both
// until they expire.
func (s *Service) ticket(service, host string) (messages.Ticket, types.EncryptionKey, error) {
	tickets, err := s.account()
	if err != nil {
		return messages.Ticket{}, types.EncryptionKey{}, err
	}
	name := cmp.Or(s.config.Peer, service)
	if !strings.Contains(name, "/") {
		name += "/" + s.nameOf(host)
	}
	s.mu.RLock()
	ticket, key, err := tickets.GetServiceTicket(name)
	s.mu.RUnlock()
	if err == nil {
		return ticket, key, nil
	}
	var cause krberror.Krberror
	if !errors.As(err, &cause) || cause.RootCause != krberror.NetworkingError {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.mu.tickets == tickets {
			tickets.Destroy()
			s.mu.tickets = nil // the keytab may have changed
		}
	}
	return ticket, key, fmt.Errorf("get a ticket for %s: %w", name, err)
}

// account returns what gets tickets with this server's key.
func (s *Service) account() (*krb5.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.tickets == nil {
		keys, err := s.keys()
		if err != nil {
			return nil, err
		}
		answerFor(keys, 1, versionsMax) // the library does not say which one the realm's server has used
		user, realm, _ := strings.Cut(s.config.Principal, "@")
		s.mu.tickets = krb5.NewWithKeytab(user, realm, keys, s.realms, krb5.DisablePAFXFAST(true)) // Active Directory does not know it
	}
	return s.mu.tickets, nil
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

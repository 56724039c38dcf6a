package kerberos

import (
	"errors"
	"strings"
	"time"

	krb5 "github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/krberror"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// account gets tickets for other servers, until its ticket-granting ticket ends. The library keeps each
// ticket until it expires.
type account struct {
	*krb5.Client
	end time.Time
}

// ticket returns a ticket for another server, and the key that belongs to it.
func (s *Service) ticket(name string) (messages.Ticket, types.EncryptionKey, error) {
	s.mu.RLock()
	current := s.mu.account
	valid := current != nil && time.Now().Before(current.end)
	if current != nil && !valid {
		_, _, valid = current.GetCachedTicket(name) // a renewed ticket lasts longer, and needs no KDC
	}
	s.mu.RUnlock()
	if !valid {
		next, err := s.logIn()
		if err != nil {
			return messages.Ticket{}, types.EncryptionKey{}, err
		}
		current = s.replace(current, next)
	}
	s.mu.RLock()
	ticket, key, err := current.GetServiceTicket(name)
	s.mu.RUnlock()
	if cause, _ := errors.AsType[krberror.Krberror](err); err != nil && cause.RootCause != krberror.NetworkingError {
		s.replace(current, nil) // the keytab may have changed
	}
	return ticket, key, err
}

// replace puts next in the place of old, unless another login was faster. It returns the account to use.
func (s *Service) replace(old, next *account) *account {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.mu.account {
	case nil:
		s.mu.account = next
	case old:
		old.Destroy()
		s.mu.account = next
	}
	return s.mu.account
}

// logIn gets a ticket-granting ticket with this server's key. The library's own login sends an empty
// list of padata, which RFC 4120 (5.4.1) forbids and ApacheDS refuses. So the request is made here,
// and the library gets the ticket as if from a credential cache.
func (s *Service) logIn() (*account, error) {
	keyed, err := s.keyedClient()
	if err != nil {
		return nil, err
	}
	realm := keyed.Credentials.Realm()
	asked, err := messages.NewASReqForTGT(realm, s.realms, keyed.Credentials.CName())
	if err != nil {
		return nil, err
	}
	asked.PAData = nil
	answer, err := keyed.ASExchange(realm, asked, 0)
	if err != nil {
		return nil, err
	}
	terms := &answer.DecryptedEncPart
	granting := &credentials.Credential{
		Key: terms.Key, AuthTime: terms.AuthTime, StartTime: terms.StartTime, EndTime: terms.EndTime, RenewTill: terms.RenewTill,
	}
	granting.Server.PrincipalName = asked.ReqBody.SName
	if granting.Ticket, err = answer.Ticket.Marshal(); err != nil {
		return nil, err
	}
	cache := &credentials.CCache{Credentials: []*credentials.Credential{granting}}
	cache.DefaultPrincipal.Realm, cache.DefaultPrincipal.PrincipalName = realm, asked.ReqBody.CName
	cached, err := krb5.NewFromCCache(cache, s.realms)
	return &account{cached, terms.EndTime}, err
}

// keyedClient returns a client of the KDC that has this server's keys.
func (s *Service) keyedClient() (*krb5.Client, error) {
	keys, err := s.keys()
	if err != nil {
		return nil, err
	}
	answerFor(keys, 1, versionsMax) // the library does not say which one the realm's server has used
	user, realm, _ := strings.Cut(s.config.Principal, "@")
	return krb5.NewWithKeytab(user, realm, keys, s.realms, krb5.DisablePAFXFAST(true)), nil // Active Directory lacks it
}

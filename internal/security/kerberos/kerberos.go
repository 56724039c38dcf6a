// Package kerberos logs in clients by Kerberos, with the SASL mechanism GSSAPI (RFC 4752), as
// brokers and members of an ensemble offer it. It does not protect the later traffic: like Apache's servers,
// it leaves that to TLS. The caller transports the tokens.
package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// Config says who a server is, and how it names its clients.
type Config struct {
	Path      string // of krb5.conf
	Keytab    string // the file with the server's keys
	Principal string // the server's name, such as kafka/host@REALM; the default realm can be left out
	Peer      string // replaces the service in Connect, or as SERVICE/HOST also the host; "": nothing
	Rules     Rules
	// Realm replaces the default realm of krb5.conf, which need not exist then. KDCs are its hosts, between colons.
	Realm, KDCs string
	// KeepHost and KeepRealm append these parts of a client's principal to the name from Rules.
	KeepHost, KeepRealm bool
}

// Service is a server with a name and a key in a realm.
type Service struct {
	config Config
	realms *config.Config
	names  sync.Map // full names of hosts, by address or short name
	mu     struct {
		sync.RWMutex
		account *account // for logins to other servers; nil before the first one
	}
}

// New reads the configuration of the realm, and checks that the keytab has the server's key.
func New(c Config) (*Service, error) {
	realms, err := readRealms(c)
	if err != nil {
		return nil, fmt.Errorf("configuration of Kerberos: %w", err)
	}
	if !strings.Contains(c.Principal, "@") {
		if realms.LibDefaults.DefaultRealm == "" {
			return nil, fmt.Errorf("configuration of Kerberos: %s has no default_realm, and %s has no realm", c.Path, c.Principal)
		}
		c.Principal += "@" + realms.LibDefaults.DefaultRealm
	}
	s := &Service{config: c, realms: realms}
	_, err = s.keys()
	return s, err
}

// keys reads the keytab, which may change while the server runs.
func (s *Service) keys() (*keytab.Keytab, error) {
	path := s.config.Keytab
	if kind, rest, found := strings.Cut(path, ":"); found && strings.EqualFold(kind, "file") { // as Java allows it
		path = rest
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("keytab: %w", err)
	}
	keys := keytab.New()
	if keys.Unmarshal(content) != nil { // the error can quote the keys
		return nil, fmt.Errorf("keytab %s: the file is damaged, or no keytab", s.config.Keytab)
	}
	var names []string
	for _, entry := range keys.Entries {
		names = append(names, entry.Principal.String())
	}
	if !slices.Contains(names, s.config.Principal) {
		return nil, fmt.Errorf("keytab %s: there is no key of %s, only of %q", s.config.Keytab, s.config.Principal, slices.Compact(names))
	}
	return keys, nil
}

// versionsMax bounds the versions of its own key with which a server logs in if its keytab has another number.
const versionsMax = 512

// answerFor lets the newest key of each principal and type stand in for the versions that the keytab lacks, as Java
// does. A keytab that was made from a password has the right key under any number, and a wrong key decrypts nothing.
func answerFor(keys *keytab.Keytab, first, count uint32) {
	type slot struct {
		principal string
		keyType   int32
		version   uint32
	}
	entries, filled := slices.Clone(keys.Entries), map[slot]bool{}
	order := make([]int, len(entries)) // the type of an entry has no name here
	for i, entry := range entries {
		order[i], filled[slot{entry.Principal.String(), entry.Key.KeyType, entry.KVNO}] = i, true
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(entries[b].KVNO, entries[a].KVNO) })
	for _, i := range order {
		entry := entries[i]
		for n := range count {
			if at := (slot{entry.Principal.String(), entry.Key.KeyType, first + n}); !filled[at] {
				filled[at], entry.KVNO = true, at.version
				keys.Entries = append(keys.Entries, entry)
			}
		}
	}
}

package kerberos

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"understudy/internal/checks/must"
)

// open returns a service of the realm R. Its keytab also has the key of other/h@R.
func open(t testing.TB, change func(c *Config)) (*Service, error) {
	dir := t.TempDir()
	keys := keytab.New()
	for _, name := range []string{"kafka/h", "other/h"} {
		for _, kind := range []int32{etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.RC4_HMAC} {
			must.NoError(t, keys.AddEntry(name, "R", "secret", time.Now(), 1, kind))
		}
	}
	content, err := keys.Marshal()
	must.NoError(t, err)
	c := Config{Path: filepath.Join(dir, "krb5.conf"), Keytab: filepath.Join(dir, "keytab"), Principal: "kafka/h", Rules: Rules{{}}}
	for path, content := range map[string]string{c.Path: "[libdefaults]\ndefault_realm = R\n", c.Keytab: string(content), filepath.Join(dir, "damaged"): "\x05\x02\x00\x00\x01\x00secret"} {
		must.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	}
	if change != nil {
		change(&c)
	}
	return New(c)
}

// greeting returns the first message of a client to a service, as if the KDC had given it a ticket,
// and the key for the rest of the login.
func (s *Service) greeting(t *testing.T, principal, service string, kind int32, end time.Time) ([]byte, types.EncryptionKey) {
	t.Helper()
	keys, err := s.keys()
	must.NoError(t, err)
	user, realm := types.ParseSPNString(principal)
	name, _ := types.ParseSPNString(service)
	ticket, session, err := messages.NewTicket(user, realm, name, "R", types.NewKrbFlags(), keys, kind, 1, time.Now(), time.Now(), end, end)
	must.NoError(t, err)
	message, key, err := (&Service{config: Config{Principal: principal}}).present(ticket, session)
	must.NoError(t, err)
	return message, key
}

func TestLogin(t *testing.T) {
	s, err := open(t, func(c *Config) { c.Keytab = "FILE:" + c.Keytab })
	must.NoError(t, err)
	const aes = etypeID.AES256_CTS_HMAC_SHA1_96
	soon := time.Now().Add(time.Hour)
	for _, test := range []struct {
		principal, service string
		kind               int32
		end                time.Time
		user, err          string
	}{
		{"alice@R", "kafka/h", aes, soon, "alice", ""},
		{"kafka/h2@R", "kafka/h", aes, soon, "kafka", ""},
		{"alice@ELSEWHERE", "kafka/h", aes, soon, "", "alice@ELSEWHERE: no rule converts the principal"},
		{"alice/x/y@R", "kafka/h", aes, soon, "", "neither a user nor a service"},
		{"alice@R", "other/h", aes, soon, "", "the client has a ticket for other/h@R, and this server is kafka/h@R"},
		{"alice@R", "kafka/h", aes, time.Now().Add(-time.Hour), "", "expired"},
		{"alice@R", "kafka/h", etypeID.RC4_HMAC, soon, "", "outdated type 23"},
	} {
		login := s.Accept()
		greeting, key := s.greeting(t, test.principal, test.service, test.kind, test.end)
		offer, user, err := login.Next(greeting)
		if err == nil {
			if _, err := server.unwrap(offer, key); err != nil || user != "" {
				t.Fatal(user, err)
			}
			choice, _ := client.wrap(noLayer, key, 0)
			_, user, err = login.Next(choice)
		}
		if user != test.user || (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%s to %s: %q, %v", test.principal, test.service, user, err)
		}
		if _, user, err := login.Next(nil); err == nil || user != "" {
			t.Errorf("the login continues after its end")
		}
	}
}

// TestAttacks sends what others than the owner of a ticket can send.
func TestAttacks(t *testing.T) {
	s, err := open(t, nil)
	must.NoError(t, err)
	greeting, key := s.greeting(t, "alice@R", "kafka/h", etypeID.AES256_CTS_HMAC_SHA1_96, time.Now().Add(time.Hour))
	login := s.Accept()
	if _, _, err := login.Next(greeting); err != nil {
		t.Fatal(err)
	}
	key.KeyValue[0]++
	choice, err := client.wrap(noLayer, key, 0)
	must.NoError(t, err)
	if _, user, err := login.Next(choice); err == nil || user != "" {
		t.Error("a client without the key can log in")
	}
	if _, _, err := s.Accept().Next(greeting); err == nil || !strings.Contains(err.Error(), "replay") {
		t.Errorf("the same ticket and time again: %v", err)
	}
	var r messages.APReq
	content, _ := unframe(request, greeting)
	must.NoError(t, r.Unmarshal(content))
	r.Ticket.EncPart.Cipher = r.Ticket.EncPart.Cipher[:3]
	if content, err = r.Marshal(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Accept().Next(frame(request, content)); err == nil {
		t.Error("a ticket of three bytes is valid")
	}
}

func TestProblems(t *testing.T) {
	for want, change := range map[string]func(c *Config){
		"configuration of Kerberos: open": func(c *Config) { c.Path += "x" },
		"keytab: open":                    func(c *Config) { c.Keytab += "x" },
		"damaged, or no keytab":           func(c *Config) { c.Keytab = filepath.Join(filepath.Dir(c.Keytab), "damaged") },
		`there is no key of alice@R, only of ["kafka/h@R" "other/h@R"]`: func(c *Config) { c.Principal = "alice" },
	} {
		if _, err := open(t, change); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// The first rules are those of Kafka's documentation.
func TestRules(t *testing.T) {
	for _, test := range []struct{ rules, principal, user string }{
		{"RULE:[1:$1@$0](.*@MYDOMAIN.COM)s/@.*//,DEFAULT", "alice@MYDOMAIN.COM", "alice"},
		{"RULE:[1:$1@$0](.*@MYDOMAIN.COM)s/@.*//,DEFAULT", "kafka/h@R", "kafka"},
		{"RULE:[1:$1](.*)/L", "Alice@ELSEWHERE", "alice"},
		{"RULE:[1:$1](.*)s/a(.)/$1-/g/U", "banana@R", "BN-N-A"},
		{"RULE:[2:$2.$1]s/\\./-/ DEFAULT", "a/b.c@R", "b-c.a"},
		{"RULE:[2:$1]", "alice@R", ""},
		{"RULE:[1:$1@$0]", "alice@R", ""},
		{"DEFAULT", "alice@ELSEWHERE", ""},
	} {
		rules, err := ParseRules(test.rules)
		if err != nil {
			t.Errorf("%s: %v", test.rules, err)
			continue
		}
		s, err := open(t, func(c *Config) { c.Rules = rules })
		must.NoError(t, err)
		name, realm := types.ParseSPNString(test.principal)
		if user, err := s.user(name.NameString, realm); user != test.user || (err == nil) != (user != "") {
			t.Errorf("%s makes %q of %s (%v), want %q", test.rules, user, test.principal, err, test.user)
		}
	}
	for _, wrong := range []string{"RULE:[1:$1", "default", "RULE:[1:$1]((x)", "DEFAULTS"} {
		if _, err := ParseRules(wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

// A keytab that was made from a password has the right key under another version than the tickets.
func TestKeysOfOtherVersions(t *testing.T) {
	const aes = etypeID.AES256_CTS_HMAC_SHA1_96
	realm, err := open(t, nil) // its tickets have version 1, and the password "secret"
	must.NoError(t, err)
	for _, test := range []struct {
		passwords map[uint8]string
		valid     bool
	}{
		{map[uint8]string{7: "secret"}, true},
		{map[uint8]string{6: "old", 7: "secret"}, true},
		{map[uint8]string{1: "secret", 7: "new"}, true},
		{map[uint8]string{7: "wrong"}, false},
	} {
		keys := keytab.New()
		for version, password := range test.passwords {
			must.NoError(t, keys.AddEntry("kafka/h", "R", password, time.Now(), version, aes))
		}
		s, err := open(t, func(c *Config) {
			content, err := keys.Marshal()
			if err = errors.Join(err, os.WriteFile(c.Keytab, content, 0o600)); err != nil {
				t.Fatal(err)
			}
		})
		must.NoError(t, err)
		greeting, _ := realm.greeting(t, "alice@R", "kafka/h", aes, time.Now().Add(time.Hour))
		if _, _, err := s.Accept().Next(greeting); (err == nil) != test.valid {
			t.Errorf("%v: %v", test.passwords, err)
		}
		account, err := s.keyedClient()
		must.NoError(t, err)
		if _, _, err := account.Credentials.Keytab().GetEncryptionKey(account.Credentials.CName(), "R", 300, aes); err != nil {
			t.Errorf("%v: its own login: %v", test.passwords, err)
		}
	}
}

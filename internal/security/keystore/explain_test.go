package keystore

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
)

type change = func(c *x509.Certificate)

// chain returns the PEM texts of a key with its certificate and that of its issuer, and of the root above them. The
// changes are by common name: root, issuer and localhost.
func chain(t *testing.T, changes map[string]change) (own, root string) {
	t.Helper()
	var parent *x509.Certificate
	var signer ed25519.PrivateKey
	for _, name := range []string{"root", "issuer", "localhost"} {
		public, private, err := ed25519.GenerateKey(nil)
		must.NoError(t, err)
		c := &x509.Certificate{
			SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
			BasicConstraintsValid: true, IsCA: name != "localhost", DNSNames: []string{name},
		}
		if parent == nil {
			parent, signer = c, private
		}
		if changes[name] != nil {
			changes[name](c)
		}
		der, err := x509.CreateCertificate(nil, c, parent, public, signer)
		must.NoError(t, err)
		if text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})); name == "root" {
			root = text
		} else {
			own = text + own
		}
		parent, signer = &x509.Certificate{Subject: c.Subject}, private
	}
	der, err := x509.MarshalPKCS8PrivateKey(signer)
	must.NoError(t, err)
	return own + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), root
}

// refusalOf returns the error of a server to which a client sends its chain, whatever the server asks for.
func refusalOf(t *testing.T, own, trusted string) error {
	t.Helper()
	var sent tls.Certificate
	blocks, err := pemBlocks([]byte(own))
	must.NoError(t, err)
	_, sent.PrivateKey, _ = ed25519.GenerateKey(nil) // for a key that Go cannot read
	for _, block := range blocks {
		if block.Type == "CERTIFICATE" {
			sent.Certificate = append(sent.Certificate, block.Bytes)
		} else if key, err := parseKey(block, ""); err == nil {
			sent.PrivateKey = key
		}
	}
	usual, _ := chain(t, nil)
	server, err := NewEndpoint(TLS{Keys: Files{KeyPEM: usual, TrustPEM: trusted}, ClientAuth: tls.RequireAndVerifyClientCert}, slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer listener.Close()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	must.NoError(t, err)
	defer dialed.Close()
	accepted, err := listener.Accept()
	must.NoError(t, err)
	defer accepted.Close()
	client := tls.Client(dialed, &tls.Config{
		InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &sent, nil },
	})
	go func() { _ = client.Handshake() }()
	return Handshake(t.Context(), server.Server(accepted))
}

// A chain works, or the refusal names the way on: at the start of a broker that has it, and when a client sends it.
func TestChainsWorkOrAreExplained(t *testing.T) {
	type stores struct{ own, trusted string }
	made := func(name string, c change) stores {
		own, root := chain(t, map[string]change{name: c})
		return stores{own, root}
	}
	file := func(name string) string {
		content, err := os.ReadFile("testdata/" + name)
		must.NoError(t, err)
		return string(content)
	}
	critical := func(c *x509.Certificate) {
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3, 4}, Critical: true, Value: asn1.NullBytes}}
	}
	limited := func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} }
	forServers := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
	inUTF8 := func(c *x509.Certificate) {
		c.RawSubject = []byte("\x30\x0f\x31\x0d\x30\x0b\x06\x03\x55\x04\x03\x0c\x04root")
	}
	oddURI := func(c *x509.Certificate) { c.URIs = []*url.URL{{Scheme: "spiffe", Host: "domain."}} }
	for name, test := range map[string]struct {
		stores
		want string
	}{
		"usual":                            {made("", nil), ""},
		"a root with a critical extension": {made("root", critical), ""},
		"a root for other names":           {made("root", limited), ""},
		"a root for servers":               {made("root", forServers), ""},
		"a root for short chains":          {made("root", func(c *x509.Certificate) { c.MaxPathLenZero = true }), ""},
		"PSS with the usual salt":          {stores{file("pss-digest.pem"), file("odd.crt")}, ""},

		// Java accepts these.
		"PSS with a long salt":  {stores{file("pss.pem"), file("odd.crt")}, "rsa_pss_saltlen:digest"},
		"SHA-224":               {stores{file("sha224.pem"), file("odd.crt")}, "have it signed with RSA or ECDSA and SHA-256"},
		"Ed448":                 {stores{file("ed448.pem"), file("odd.crt")}, usableKeys},
		"an odd URI":            {made("localhost", oddURI), wellFormed},
		"an issuer for servers": {made("issuer", forServers), "CN=issuer has an extendedKeyUsage without clientAuth"},
		"another encoding":      {made("root", inUTF8), "CN=issuer spells or encodes its issuer's name differently"},

		// Java refuses these, too.
		"a root that is no authority":         {made("root", func(c *x509.Certificate) { c.IsCA = false }), "CN=root is not that of an authority"},
		"a root that may not sign":            {made("root", func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageCRLSign }), "CN=root is not that of an authority"},
		"an issuer with a critical extension": {made("issuer", critical), "CN=issuer has the critical extension 1.2.3.4"},
		"an issuer for other names":           {made("issuer", limited), "is outside the limits of an authority"},
		"a certificate for servers":           {made("localhost", forServers), "CN=localhost has an extendedKeyUsage without clientAuth"},
		"a future certificate":                {made("localhost", func(c *x509.Certificate) { c.NotBefore = c.NotAfter }), "check the clocks"},
		"another root of the same name":       {stores{made("", nil).own, made("", nil).trusted}, "add the present certificate of CN=root to the trust store"},
	} {
		config := TLS{Keys: Files{KeyPEM: test.own, TrustPEM: test.trusted}, ClientAuth: tls.RequireAndVerifyClientCert, AmongEquals: true, ToItself: true}
		_, atStart := NewEndpoint(config, slog.New(slog.DiscardHandler))
		for when, err := range map[string]error{"at the start": atStart, "from a client": refusalOf(t, test.own, test.trusted)} {
			if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
				t.Errorf("%s, %s: %v, want %q", name, when, err, test.want)
			}
		}
	}
}

// A broker connects to itself. A member of an ensemble does not, and its trust store may have only the others.
func TestOwnStoresAtTheStart(t *testing.T) {
	own, root := chain(t, nil)
	_, other := chain(t, nil)
	ed448, err := os.ReadFile("testdata/ed448.pem")
	must.NoError(t, err)
	const unreadable = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"
	leaf := own[:strings.Index(own, "\n-----BEGIN")+1]
	key := own[strings.LastIndex(own, "-----BEGIN"):]
	for _, test := range []struct {
		config TLS
		want   string
	}{
		{TLS{Keys: Files{KeyPEM: own, TrustPEM: other}, AmongEquals: true}, "WARN msg=\"this server's trust store does not accept its own"},
		{TLS{Keys: Files{KeyPEM: own, TrustPEM: other}, AmongEquals: true, ToItself: true}, "servers cannot connect to each other"},
		{TLS{Keys: Files{KeyPEM: own, TrustPEM: other}}, ""},
		{TLS{Keys: Files{KeyPEM: key + leaf, TrustPEM: leaf}, AmongEquals: true, ToItself: true, ClientAuth: tls.VerifyClientCertIfGiven}, ""},
		{TLS{Keys: Files{KeyPEM: key + leaf, TrustPEM: leaf}, AmongEquals: true, ToItself: true, ClientAuth: tls.RequireAndVerifyClientCert}, "is not sent to servers"},
		{TLS{Keys: Files{KeyPEM: own + unreadable, TrustPEM: root}}, "of the key store cannot be read"},
		{TLS{Keys: Files{KeyPEM: own, TrustPEM: root + string(ed448)}}, "has a key that is not supported"},
	} {
		var said strings.Builder
		if _, err := NewEndpoint(test.config, slog.New(slog.NewTextHandler(&said, nil))); err != nil {
			said.WriteString(err.Error())
		}
		if (said.Len() == 0) != (test.want == "") || !strings.Contains(said.String(), test.want) {
			t.Errorf("%q, want %q", said.String(), test.want)
		}
	}
}

// Files that are overwritten while a server runs get the check of a start.
func TestChangedFilesDoNotCutServersOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, root := chain(t, nil)
		foreign, foreignRoot := chain(t, nil)
		expired, expiredRoot := chain(t, map[string]change{"localhost": func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }})
		for name, test := range map[string]struct {
			config       TLS
			key, trusted string
			taken        bool
		}{
			"another authority":       {TLS{AmongEquals: true, ToItself: true}, foreign, root, false},
			"another trust store":     {TLS{AmongEquals: true, ToItself: true}, own, foreignRoot, false},
			"both":                    {TLS{AmongEquals: true, ToItself: true}, foreign, foreignRoot, true},
			"expired, member":         {TLS{AmongEquals: true}, expired, expiredRoot, false},
			"trusted by other member": {TLS{AmongEquals: true}, foreign, root, true},
			"only for clients":        {TLS{}, foreign, root, true},
		} {
			files := Files{KeyPath: filepath.Join(t.TempDir(), "key"), TrustPath: filepath.Join(t.TempDir(), "trust")}
			must.NoError(t, errors.Join(os.WriteFile(files.KeyPath, []byte(own), 0o600), os.WriteFile(files.TrustPath, []byte(root), 0o600)))
			test.config.Keys = files
			var said strings.Builder
			e, err := NewEndpoint(test.config, slog.New(slog.NewTextHandler(&said, nil)))
			must.NoError(t, err)
			before := e.keys.Store()
			must.NoError(t, errors.Join(os.WriteFile(files.KeyPath, []byte(test.key), 0o600), os.WriteFile(files.TrustPath, []byte(test.trusted), 0o600),
				os.Chtimes(files.KeyPath, time.Now(), time.Now())))
			time.Sleep(checkInterval)
			if taken := e.keys.Store() != before; taken != test.taken || taken == strings.Contains(said.String(), "could not connect") {
				t.Errorf("%s: taken: %v; log: %s", name, taken, said.String())
			}
			if err := e.Check(files, Changes{}); (err == nil) != test.taken {
				t.Errorf("%s: Check: %v", name, err)
			}
			if err := e.Use(files); (err == nil) != test.taken {
				t.Errorf("%s: Use: %v", name, err)
			}
		}
	})
}

// A broker with several keys connects to itself, although the first one does not fit.
func TestChoiceAmongSeveralKeys(t *testing.T) {
	for name, spoil := range map[string]change{
		"expires while in use": func(c *x509.Certificate) { c.NotAfter = time.Now().Add(time.Second) },
		"not valid yet":        func(c *x509.Certificate) { c.NotBefore = c.NotAfter },
		"for servers":          func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} },
		"for clients":          func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} },
		"another authority":    nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			first, firstRoot := chain(t, map[string]change{"localhost": spoil, "issuer": func(c *x509.Certificate) { c.Subject.CommonName = "earlier" }})
			second, trusted := chain(t, nil)
			if spoil != nil {
				trusted += firstRoot
			}
			config := TLS{Keys: Files{KeyPEM: first + second, TrustPEM: trusted}, ClientAuth: tls.RequireAndVerifyClientCert, AmongEquals: true, ToItself: true}
			e, err := NewEndpoint(config, slog.New(slog.DiscardHandler))
			must.NoError(t, err)
			time.Sleep(time.Minute)
			dialed, accepted := net.Pipe()
			must.NoError(t, accepted.SetDeadline(time.Now().Add(time.Minute))) // a pipe has no buffer for an alert
			served := make(chan error)
			go func() { served <- errors.Join(Handshake(t.Context(), e.Server(accepted)), accepted.Close()) }()
			_, err = e.Secure(t.Context(), dialed, "localhost:1")
			if err := errors.Join(err, <-served); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestOverwrittenCertificateKeepsItsNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, test := range map[string]struct {
			allowed Changes
			after   time.Duration
			taken   bool
		}{
			"refused":             {Changes{}, checkInterval, false},
			"allowed":             {Changes{Names: true}, checkInterval, true},
			"the old one expired": {Changes{}, 2 * time.Hour, true},
		} {
			own, _ := chain(t, nil)
			files := Files{KeyPath: filepath.Join(t.TempDir(), "key")}
			must.NoError(t, os.WriteFile(files.KeyPath, []byte(own), 0o600))
			e, err := NewEndpoint(TLS{Keys: files, Renewal: &test.allowed}, slog.New(slog.DiscardHandler))
			must.NoError(t, err)
			before := e.keys.Store()
			time.Sleep(test.after)
			other, _ := chain(t, map[string]change{"localhost": func(c *x509.Certificate) { c.DNSNames = []string{"other"} }})
			must.NoError(t, errors.Join(os.WriteFile(files.KeyPath, []byte(other), 0o600), os.Chtimes(files.KeyPath, time.Now(), time.Now())))
			taken, checked, used := e.keys.Store() != before, e.Check(files, test.allowed), e.Use(files)
			if taken != test.taken || (checked == nil) != taken || (used == nil) != taken {
				t.Errorf("%s: taken: %v; Check: %v; Use: %v", name, taken, checked, used)
			}
			must.NoError(t, e.Use(Files{KeyPEM: other})) // as a start does with the stores of kafka-configs
		}
	})
}

func TestValidCertificateStaysUntilItsSuccessorIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, _ := chain(t, nil)
		early, _ := chain(t, map[string]change{"localhost": func(c *x509.Certificate) { c.NotBefore = time.Now().Add(10 * time.Minute) }})
		files := Files{KeyPath: filepath.Join(t.TempDir(), "key")}
		must.NoError(t, os.WriteFile(files.KeyPath, []byte(own), 0o600))
		e, err := NewEndpoint(TLS{Keys: files, Renewal: &Changes{}}, slog.New(slog.DiscardHandler))
		must.NoError(t, err)
		before := e.keys.Store()
		must.NoError(t, errors.Join(os.WriteFile(files.KeyPath, []byte(early), 0o600), os.Chtimes(files.KeyPath, time.Now(), time.Now())))
		for _, valid := range []bool{false, true} {
			time.Sleep(6 * time.Minute)
			checked, taken := e.Check(Files{KeyPEM: early}, Changes{}), e.keys.Store() != before
			if taken != valid || (checked == nil) != valid {
				t.Errorf("valid: %v; taken: %v; Check: %v", valid, taken, checked)
			}
		}
	})
}

func TestAdviceForRenewals(t *testing.T) {
	foreign, _ := chain(t, nil)
	own, root := chain(t, nil)
	expired, otherRoot := chain(t, map[string]change{"localhost": func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }})
	e, err := NewEndpoint(TLS{Keys: Files{KeyPEM: own, TrustPEM: root + otherRoot}, AmongEquals: true}, slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	for want, files := range map[string]Files{
		"has expired":              {KeyPEM: expired, TrustPEM: root + otherRoot},
		"keep its authority":       {KeyPEM: own, TrustPEM: otherRoot},
		"its whole chain":          {KeyPEM: foreign, TrustPEM: root},
		"key store given as PEM":   {KeyPath: "unused", KeyPEM: root},
		"trust store given as PEM": {KeyPEM: own, TrustPath: "unused", TrustPEM: "x"},
	} {
		if err := e.Check(files, Changes{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	var said strings.Builder
	_, err = NewEndpoint(TLS{Keys: Files{KeyPEM: expired}}, slog.New(slog.NewTextHandler(&said, nil)))
	if err != nil || !strings.Contains(said.String(), "has expired") {
		t.Errorf("a start with an expired certificate for clients: %v; log: %s", err, said.String())
	}
}

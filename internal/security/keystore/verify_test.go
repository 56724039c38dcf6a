package keystore

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"math/big"
	"os"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
)

// signed returns the PEM texts of a certificate that ends after a time, and of its key. All have the same key.
func signed(t *testing.T, name, issuer string, life time.Duration) (certificate, key string) {
	t.Helper()
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(life),
		IsCA: name == issuer, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(nil, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, private.Public(), private)
	must.NoError(t, err)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(private)
	must.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}))
}

// Java's servers start with all of these. Ours accept each other, or say at the start why they would not.
func TestCertificatesThatJavaAccepts(t *testing.T) {
	file := func(name string) string {
		content, err := os.ReadFile("testdata/" + name)
		must.NoError(t, err)
		return string(content)
	}
	root, key := signed(t, "root", "root", time.Hour)
	oldRoot, _ := signed(t, "root", "root", -time.Hour)
	own, _ := signed(t, "broker", "root", time.Hour)
	old, _ := signed(t, "broker", "root", -time.Hour)
	const unreadable = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"
	for _, test := range []struct {
		name, own, trusted, refusal string
		leftOut                     bool
	}{
		{name: "usual", own: key + own, trusted: root},
		{name: "a negative serial number", own: key + own, trusted: file("negative.crt") + root},
		{name: "an odd authority", own: key + own, trusted: unreadable + root, leftOut: true},
		{name: "only an odd authority", own: key + own, trusted: unreadable, refusal: "a certificate cannot be read"},
		{name: "an expired authority", own: key + own, trusted: oldRoot},
		{name: "an expired certificate", own: key + old, trusted: root, refusal: "CN=broker has expired"},
		{name: "SHA-1", own: file("sha1.pem"), trusted: file("negative.crt"), refusal: "CN=sha1 is signed with SHA1-RSA"},
	} {
		e, err := NewEndpoint(TLS{Keys: Files{KeyPEM: test.own, TrustPEM: test.trusted}, AmongEquals: true}, slog.New(slog.DiscardHandler))
		if err != nil || test.refusal != "" {
			if err == nil || test.refusal == "" || !strings.Contains(err.Error(), test.refusal) {
				t.Errorf("%s: %v, want %q", test.name, err, test.refusal)
			}
			continue
		}
		if store := e.keys.Store(); !store.trusts(store) || (store.LeftOut != nil) != test.leftOut {
			t.Errorf("%s: trusted %v, left out: %v", test.name, store.trusts(store), store.LeftOut)
		}
	}
}

package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// TestFiles reads key stores and trust stores that openssl and keytool have written (testdata/make).
func TestFiles(t *testing.T) { testFiles(t, "testdata") }

func TestAPasswordFileFromWindows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	must.NoError(t, os.WriteFile(path, []byte("\ufeffsecret\r\n"), 0o600))
	_, err := Files{KeyPath: "testdata/openssl3.p12", KeyPasswordPath: path}.Read()
	must.NoError(t, err)
}

// TestNewFiles is TestFiles with the programs that are installed here.
func TestNewFiles(t *testing.T) {
	longtest.Require(t)
	script, err := filepath.Abs(filepath.Join("testdata", "make"))
	must.NoError(t, err)
	dir := t.TempDir()
	command := exec.Command(script)
	command.Dir = dir
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	testFiles(t, dir)
}

func testFiles(t *testing.T, dir string) {
	t.Helper()
	for _, test := range []struct {
		name          string
		files         Files // of the key
		owners        string
		trustPassword string
		trusted       bool // it works as a trust store, too
	}{
		{"openssl3.p12", Files{KeyPassword: "secret"}, "broker", "", false},
		{"openssl1.p12", Files{KeyPassword: "secret"}, "broker", "", false},
		{"triple-des.p12", Files{KeyPassword: "secret"}, "broker", "", false},
		{"aes.p12", Files{KeyPassword: "secret"}, "broker", "", false},
		{"empty-password.p12", Files{}, "broker", "", false},
		{"no-password.p12", Files{}, "broker", "", false},
		{"several.p12", Files{KeyPassword: "secret"}, "second broker", "secret", true},
		{"java8.p12", Files{KeyPassword: "secret", EntryPassword: "secret"}, "broker", "secret", true},
		{"trust-no-password.p12", Files{}, "", "", true},
		{"keys.jks", Files{KeyPassword: "secret", EntryPassword: "other1"}, "broker", "secret", true},
		{"keys.jks", Files{EntryPassword: "other1"}, "broker", "", true},
		{"trust.jks", Files{}, "", "", true},
		{"rsa.pem", Files{}, "broker", "", true},
		{"pkcs8.pem", Files{}, "broker", "", true},
		{"encrypted.pem", Files{EntryPassword: "secret"}, "broker", "", true},
		{"encrypted-3des.pem", Files{KeyPassword: "secret"}, "broker", "", true},
		{"encrypted-des.pem", Files{KeyPassword: "secret"}, "broker", "", true},
		{"encrypted-rsa.pem", Files{KeyPassword: "secret"}, "broker", "", true},
		{"bags.pem", Files{}, "broker", "", true},
		{"ec.pem", Files{}, "second", "", false},
		{"one-line.pem", Files{}, "broker", "", true},
		{"windows.pem", Files{EntryPassword: "secret"}, "broker", "", true},
		{"trusted.pem", Files{}, "", "", true},
	} {
		path := filepath.Join(dir, test.name)
		if test.owners != "" {
			test.files.KeyPath = path
			if owners := owners(t, test.files, filepath.Join(dir, "root.crt")); owners != test.owners {
				t.Errorf("%s has keys of %q, want %q", test.name, owners, test.owners)
			}
		}
		trust := Files{TrustPath: path, TrustPassword: test.trustPassword}
		if test.trusted {
			store, err := trust.Read()
			if err != nil {
				t.Error(err)
				continue
			}
			certificate := owner(t, Files{KeyPath: filepath.Join(dir, "bags.pem")})
			if err := store.verify(certificate, x509.ExtKeyUsageServerAuth); err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
		}
	}
}

// owners returns the names in the certificates of all keys, after a check that each comes with those
// of its issuers.
func owners(t *testing.T, files Files, root string) string {
	t.Helper()
	files.TrustPath = root
	store, err := files.Read()
	if err != nil {
		t.Error(err)
		return ""
	}
	var names []string
	for _, identity := range store.Certificates {
		chain := parse(t, identity)
		if err := store.verify(chain, x509.ExtKeyUsageServerAuth); err != nil {
			t.Errorf("%s: %v", files.KeyPath, err)
		}
		names = append(names, chain[0].Subject.CommonName)
	}
	return strings.Join(names, " ")
}

func owner(t *testing.T, files Files) []*x509.Certificate {
	t.Helper()
	store, err := files.Read()
	must.NoError(t, err)
	return parse(t, store.Certificates[0])
}

func parse(t *testing.T, identity tls.Certificate) (chain []*x509.Certificate) {
	t.Helper()
	for _, der := range identity.Certificate {
		certificate, err := x509.ParseCertificate(der)
		must.NoError(t, err)
		chain = append(chain, certificate)
	}
	return chain
}

// The file is openssl3.p12 after keytool -importkeystore -deststoretype BCPKCS12, with Bouncy Castle 1.72.
func TestBER(t *testing.T) {
	if got := owners(t, Files{KeyPath: "testdata/bouncy-castle.p12", KeyPassword: "secret"}, "testdata/root.crt"); got != "broker" {
		t.Errorf("it has keys of %q", got)
	}
}

func TestProblems(t *testing.T) {
	in := func(name string) string { return filepath.Join("testdata", name) }
	for _, test := range []struct {
		files Files
		want  string
	}{
		{Files{KeyPath: in("openssl3.p12"), KeyPassword: "wrong"}, "openssl3.p12: the password is wrong"},
		{Files{KeyPath: in("openssl3.p12")}, "it is encrypted, and no password is set"},
		{Files{KeyPath: in("keys.jks"), KeyPassword: "wrong"}, "the password is wrong"},
		{Files{KeyPath: in("keys.jks"), KeyPassword: "secret"}, "private key: the password is wrong; brokers and Kafka's tools take it from ssl.key.password"},
		{Files{KeyPath: in("encrypted.pem")}, "it is encrypted, and no password is set"},
		{Files{KeyPath: in("encrypted-rsa.pem"), KeyPassword: "wrong"}, "private key: the password is wrong"},
		{Files{KeyPath: in("trust.jks")}, "it has no private key"},
		{Files{KeyPEM: "-----BEGIN PRIVATE KEY-----\nMII"}, "1 of its 1 parts are damaged"},
		{Files{TrustPath: in("unmarked.p12"), TrustPassword: "secret"}, "none of its certificates is marked as trusted"},
		{Files{TrustPEM: "-----BEGIN OTHER-----\nAAAA\n-----END OTHER-----\n"}, "it has no certificate; import an authority"},
		{Files{TrustPath: in("make")}, "it is no PKCS#12 file"},
	} {
		if _, err := test.files.Read(); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%v, want %s", err, test.want)
		}
	}
}

func TestBlockInAComment(t *testing.T) {
	blocks, err := pemBlocks([]byte("# -----BEGIN OLD-----\n# AAAA\n# -----END OLD-----\n-----BEGIN NEW-----\nAAAA\n-----END NEW-----\n"))
	if err != nil || len(blocks) != 1 || blocks[0].Type != "NEW" {
		t.Errorf("got %v, %v", blocks, err)
	}
}

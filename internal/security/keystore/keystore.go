// Package keystore reads keys and certificates from the files that Java programs use: JKS, PKCS#12
// and PEM. It reads replaced files again, so that certificates can be renewed while servers run.
package keystore

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"understudy/internal/security/keystore/pkcs12"
)

// Files says where a key and trusted certificates are stored. A PEM text replaces the file.
type Files struct {
	KeyPath       string
	KeyPassword   string // of the file
	EntryPassword string // of the key in it; "": the same
	KeyPEM        string // key and certificates

	TrustPath     string
	TrustPassword string
	TrustPEM      string

	// KeyPasswordPath and TrustPasswordPath name files that contain the passwords.
	KeyPasswordPath, TrustPasswordPath string
}

// Store is what Files contained when they were read.
type Store struct {
	Certificates []tls.Certificate // one for each private key
	Trusted      *x509.CertPool    // nil: the system's
	LeftOut      error             // why a certificate of the trust store is not among them; nil: all are
	Unsent       error             // why a certificate of the key store is in no chain; nil: all could be read

	authorities []*x509.Certificate // those in Trusted, as the file has them
	distrusted  []*x509.Certificate // of several own certificates, those that the authorities do not accept
}

// Read reads the files.
func (f Files) Read() (*Store, error) {
	for _, password := range []struct {
		path string
		text *string
	}{{f.KeyPasswordPath, &f.KeyPassword}, {f.TrustPasswordPath, &f.TrustPassword}} {
		if password.path == "" {
			continue
		}
		content, err := os.ReadFile(password.path)
		if err != nil {
			return nil, fmt.Errorf("password of a key store: %w", err)
		}
		*password.text = strings.TrimRight(strings.TrimPrefix(string(content), "\ufeff"), "\r\n") // as editors for Windows save it
	}
	store := &Store{}
	if f.KeyPath != "" || f.KeyPEM != "" {
		found, err := readEntries(f.KeyPath, f.KeyPEM, f.KeyPassword, f.EntryPassword)
		if err == nil {
			store.Certificates, err = found.identities()
		}
		if err != nil {
			return nil, fmt.Errorf("key store %s: %w", source(f.KeyPath, f.KeyPEM), explained(err, f.KeyPassword+f.EntryPassword))
		}
		store.Unsent = found.unreadable
	}
	if f.TrustPath != "" || f.TrustPEM != "" {
		found, err := readEntries(f.TrustPath, f.TrustPEM, f.TrustPassword, "")
		if err == nil {
			err = found.checkTrusted()
		}
		if err != nil {
			return nil, fmt.Errorf("trust store %s: %w", source(f.TrustPath, f.TrustPEM), explained(err, f.TrustPassword))
		}
		store.LeftOut = found.unreadable
		store.trust(found.trusted)
	}
	for _, c := range store.Certificates {
		if len(store.Certificates) > 1 && store.verify(chainOf(&c), x509.ExtKeyUsageAny) != nil {
			store.distrusted = append(store.distrusted, c.Leaf)
		}
	}
	return store, nil
}

// source names a store in a message. A PEM text replaces the file.
func source(path, text string) string {
	if text != "" {
		return "given as PEM text"
	}
	return path
}

// readEntries reads a file, or a PEM text in its place. The content decides about the format, not the
// type that a configuration names: Java reads PKCS#12 under the type JKS, too.
func readEntries(path, text, password, keyPassword string) (*entries, error) {
	data := []byte(text)
	if text == "" {
		var err error
		if data, err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	read := readPKCS12
	switch {
	case isPEM(data):
		read = readPEM
	case bytes.HasPrefix(data, jksMagic):
		read = readJKS
	case bytes.HasPrefix(data, jceksMagic):
		return nil, errors.New("the format JCEKS is not supported; convert the file with keytool -importkeystore -deststoretype PKCS12")
	}
	return read(data, password, keyPassword)
}

// explained replaces the error of a wrong password if there is none.
func explained(err error, passwords string) error {
	if errors.Is(err, pkcs12.ErrPassword) && passwords == "" {
		return errors.New("it is encrypted, and no password is set")
	}
	return err
}

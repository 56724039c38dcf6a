package keystore

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // the format prescribes it
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"

	"understudy/internal/security/keystore/pkcs12"
)

// These begin the files of Java's own formats.
var (
	jksMagic   = []byte{0xfe, 0xed, 0xfe, 0xed}
	jceksMagic = []byte{0xce, 0xce, 0xce, 0xce}
)

// readJKS reads a file in Java's old format. Without a password it does not check the file's
// integrity, like Java.
func readJKS(data []byte, password, keyPassword string) (*entries, error) {
	secret, err := jksPassword(password)
	if err != nil {
		return nil, err
	}
	if password == "" && len(data) > sha1.Size {
		content := data[:len(data)-sha1.Size]
		sum := sha1.Sum(slices.Concat([]byte("Mighty Aphrodite"), content))
		data = slices.Concat(content, sum[:])
	}
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if err := store.Load(bytes.NewReader(data), secret); err != nil {
		if strings.Contains(err.Error(), "invalid digest") {
			err = pkcs12.ErrPassword
		}
		return nil, err
	}
	if keyPassword != "" {
		if secret, err = jksPassword(keyPassword); err != nil {
			return nil, err
		}
	}
	found := &entries{}
	for _, alias := range store.Aliases() {
		if err := found.addJKS(store, alias, secret); err != nil {
			return nil, fmt.Errorf("entry %s: %w", alias, err)
		}
	}
	return found, nil
}

// jksPassword returns the bytes that the library needs, which puts a zero before each.
func jksPassword(password string) ([]byte, error) {
	var encoded []byte
	for _, c := range password {
		if c > 0xff {
			return nil, errors.New("the password has characters that are not supported for JKS; convert the file with keytool -importkeystore -deststoretype PKCS12")
		}
		encoded = append(encoded, byte(c))
	}
	return encoded, nil
}

func (e *entries) addJKS(store keystore.KeyStore, alias string, secret []byte) error {
	if store.IsTrustedCertificateEntry(alias) {
		entry, err := store.GetTrustedCertificateEntry(alias)
		if err != nil {
			return err
		}
		e.addCertificate(entry.Certificate.Content, true)
		return nil
	}
	stored, err := store.GetPrivateKeyEntryCertificateChain(alias)
	if err != nil {
		return err
	}
	var chain []*x509.Certificate
	for i, c := range stored {
		if certificate := e.addCertificate(c.Content, i == 0); certificate != nil { // Java trusts the key's own
			chain = append(chain, certificate)
		}
	}
	key, err := jksKey(store, alias, secret)
	e.addKey(key, err, chain...)
	return nil
}

func jksKey(store keystore.KeyStore, alias string, secret []byte) (any, error) {
	entry, err := store.GetPrivateKeyEntry(alias, secret)
	if err != nil {
		return nil, pkcs12.ErrPassword
	}
	return x509.ParsePKCS8PrivateKey(entry.PrivateKey)
}

// Package pkcs12 reads PKCS#12 files (RFC 7292) as Java's key stores do: with any number of keys and
// certificates, in any order, and with the mark that makes a certificate trusted. It also decrypts
// private keys in PEM files, which are encrypted in the same ways. It writes nothing.
package pkcs12

import (
	"bytes"
	"cmp"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
)

// Store is the content of a file.
type Store struct {
	Keys         []Key
	Certificates []Certificate
}

// Key is a private key.
type Key struct {
	PKCS8 []byte // nil: the password is wrong
	ID    string // of the certificate for this key; "" if the file does not say it
}

// Certificate is a certificate in DER.
type Certificate struct {
	DER     []byte
	ID      string // that of the key
	Trusted bool   // the file says that it is an authority; the others belong to the keys
}

// ErrPassword says that a password is wrong, or missing.
var ErrPassword = errors.New("the password is wrong")

var (
	plainContent     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	encryptedContent = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 6}

	keyBag          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	encryptedKeyBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	certificateBag  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	nestedBag       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 6}

	keyID      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 21}
	trustedUse = asn1.ObjectIdentifier{2, 16, 840, 1, 113894, 746875, 1, 1} // Java's
)

type file struct {
	Version int
	Safe    content
	MAC     mac `asn1:"optional"`
}

type content struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue `asn1:"tag:0,explicit,optional"`
}

type encrypted struct {
	Version int
	Content struct {
		Type      asn1.ObjectIdentifier
		Algorithm pkix.AlgorithmIdentifier
		Data      asn1.RawValue `asn1:"tag:0,optional"`
	}
}

type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []attribute   `asn1:"set,optional"`
}

type attribute struct {
	Type   asn1.ObjectIdentifier
	Values asn1.RawValue `asn1:"set"`
}

// Read reads a file. The keys in it can have a password of their own. Without a password, Read does
// not check the integrity of the file, like Java, and needs none if the file is not encrypted.
func Read(data []byte, password, keyPassword string) (*Store, error) {
	var f file
	if err := unmarshal(data, &f); err != nil {
		return nil, fmt.Errorf("it is no PKCS#12 file: %w", err)
	}
	var safe []byte
	if err := unmarshal(f.Safe.Value.Bytes, &safe); err != nil || !f.Safe.Type.Equal(plainContent) {
		return nil, errors.New("the PKCS#12 file is protected by a certificate, which is not supported")
	}
	secret := secretOf(password)
	if len(f.MAC.Digest.Algorithm.Algorithm) > 0 {
		right, err := f.MAC.matches(safe, secret)
		if err == nil && !right && password == "" {
			secret = secret[:0] // some programs encode an empty password in this way
			right, err = f.MAC.matches(safe, secret)
		}
		if err != nil {
			return nil, err
		}
		if !right && password != "" {
			return nil, ErrPassword
		}
	}
	var contents []content
	if err := unmarshal(safe, &contents); err != nil {
		return nil, err
	}
	store := &Store{}
	for _, c := range contents {
		bags, err := c.open(secret)
		if err != nil {
			return nil, err
		}
		if err := store.add(bags, secretOf(keyPassword), secret); err != nil {
			return nil, err
		}
	}
	return store, nil
}

// open returns the bags in a content.
func (c *content) open(secret []byte) (bags []byte, err error) {
	switch {
	case c.Type.Equal(plainContent):
		err = unmarshal(c.Value.Bytes, &bags)
		return bags, err
	case c.Type.Equal(encryptedContent):
		var e encrypted
		if err := unmarshal(c.Value.Bytes, &e); err != nil {
			return nil, err
		}
		data := e.Content.Data.Bytes
		if e.Content.Data.IsCompound { // its tag hides from toDER that it is a string
			if data, err = joined(data); err != nil {
				return nil, err
			}
		}
		return decrypt(e.Content.Algorithm, data, secret)
	}
	return nil, errors.New("the PKCS#12 file is encrypted for the owner of a certificate, which is not supported")
}

// add reads the bags in data. Each of the secrets can be that of the keys.
func (s *Store) add(data []byte, secrets ...[]byte) error {
	var bags []bag
	if err := unmarshal(data, &bags); err != nil {
		return err
	}
	for _, b := range bags {
		id, trusted := b.attributes()
		switch {
		case b.Type.Equal(keyBag):
			s.Keys = append(s.Keys, Key{b.Value.Bytes, id})
		case b.Type.Equal(encryptedKeyBag):
			key, err := decryptKey(b.Value.Bytes, secrets...)
			if err != nil && !errors.Is(err, ErrPassword) {
				return fmt.Errorf("private key: %w", err)
			}
			s.Keys = append(s.Keys, Key{key, id})
		case b.Type.Equal(certificateBag):
			var c struct {
				Type asn1.ObjectIdentifier
				DER  []byte `asn1:"tag:0,explicit"`
			}
			if err := unmarshal(b.Value.Bytes, &c); err != nil {
				return err
			}
			s.Certificates = append(s.Certificates, Certificate{c.DER, id, trusted})
		case b.Type.Equal(nestedBag):
			if err := s.add(b.Value.Bytes, secrets...); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bag) attributes() (id string, trusted bool) {
	for _, a := range b.Attributes {
		switch {
		case a.Type.Equal(keyID):
			id = string(a.Values.Bytes)
		case a.Type.Equal(trustedUse):
			trusted = true
		}
	}
	return id, trusted
}

// DecryptKey decrypts a private key (PKCS#8), as PEM files have it under the name ENCRYPTED PRIVATE
// KEY.
func DecryptKey(data []byte, password string) (pkcs8 []byte, err error) {
	return decryptKey(data, secretOf(password))
}

func decryptKey(data []byte, secrets ...[]byte) (pkcs8 []byte, err error) {
	var key struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if err := unmarshal(data, &key); err != nil {
		return nil, err
	}
	for _, secret := range secrets {
		pkcs8, err = decrypt(key.Algorithm, key.Data, secret)
		if err == nil && unmarshal(pkcs8, &asn1.RawValue{}) == nil { // the padding can be right by chance
			return pkcs8, nil
		}
	}
	return nil, cmp.Or(err, ErrPassword)
}

func unmarshal(data []byte, into any) error {
	der, rest, err := toDER(data, 0)
	if err == nil {
		_, err = asn1.Unmarshal(der, into)
	}
	if err == nil && len(bytes.Trim(rest, "\x00\r\n")) > 0 {
		err = errors.New("unknown data follow the end")
	}
	return err
}

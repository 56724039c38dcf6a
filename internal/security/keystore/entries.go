package keystore

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/security/keystore/pkcs12"
)

// entries is the content of a key store or a trust store.
type entries struct {
	keys         []privateKey
	certificates []*x509.Certificate // all of them
	trusted      []*x509.Certificate // the authorities

	unusable   error // why a key was left out; nil: none was
	unreadable error // why a certificate was left out; nil: none was
}

type privateKey struct {
	signer crypto.Signer
	own    []*x509.Certificate // those that the file assigns to the key
}

// addCertificate returns nil for a certificate that Go refuses. Java reads some of those, and a store with a hundred
// authorities must not fail because of one.
func (e *entries) addCertificate(der []byte, trusted bool) *x509.Certificate {
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		e.unreadable = fmt.Errorf("a certificate cannot be read: %w; %s", err, wellFormed)
		return nil
	}
	if e.certificates = append(e.certificates, certificate); trusted {
		e.trusted = append(e.trusted, certificate)
	}
	return certificate
}

// addKey adds a private key. One that TLS cannot use, such as a DSA key, is left out.
func (e *entries) addKey(key any, err error, own ...*x509.Certificate) {
	signer, usable := key.(crypto.Signer)
	if err == nil && !usable {
		err = fmt.Errorf("%T cannot sign", key)
	}
	switch {
	case err == nil:
		e.keys = append(e.keys, privateKey{signer, own})
	case errors.Is(err, pkcs12.ErrPassword):
		e.unusable = fmt.Errorf("private key: %w; brokers and Kafka's tools take it from ssl.key.password", err)
	default:
		e.unusable = fmt.Errorf("private key: %w; check the file, and %s", err, usableKeys)
	}
}

// identities returns each private key with its certificate and those of its issuers. Their order in
// the file does not matter.
func (e *entries) identities() ([]tls.Certificate, error) {
	var identities []tls.Certificate
	for _, key := range e.keys {
		candidates := slices.Concat(key.own, e.certificates)
		certificate := tls.Certificate{PrivateKey: key.signer}
		next := slices.IndexFunc(candidates, key.matches)
		for next >= 0 {
			current := candidates[next]
			if certificate.Leaf == nil {
				certificate.Leaf = current
			}
			certificate.Certificate = append(certificate.Certificate, current.Raw)
			next = slices.IndexFunc(candidates, func(c *x509.Certificate) bool {
				known := slices.ContainsFunc(certificate.Certificate, func(raw []byte) bool { return bytes.Equal(raw, c.Raw) })
				return !known && issued(c, current)
			})
		}
		if certificate.Leaf != nil {
			identities = append(identities, certificate)
		}
	}
	switch {
	case len(identities) > 0:
		return identities, nil
	case e.unreadable != nil:
		return nil, e.unreadable
	case len(e.keys) > 0:
		return nil, errors.New("it has no certificate for its private key")
	case e.unusable != nil:
		return nil, e.unusable
	}
	return nil, errors.New("it has no private key")
}

// matches reports whether a certificate is for the key.
func (k *privateKey) matches(c *x509.Certificate) bool {
	public, canCompare := k.signer.Public().(interface {
		Equal(other crypto.PublicKey) bool
	})
	return canCompare && public.Equal(c.PublicKey)
}

func issued(issuer, c *x509.Certificate) bool {
	return bytes.Equal(issuer.RawSubject, c.RawIssuer) &&
		(len(issuer.SubjectKeyId) == 0 || len(c.AuthorityKeyId) == 0 || bytes.Equal(issuer.SubjectKeyId, c.AuthorityKeyId))
}

// checkTrusted returns an error if there is no authority.
func (e *entries) checkTrusted() error {
	switch {
	case len(e.trusted) > 0:
		return nil
	case e.unreadable != nil:
		return e.unreadable
	case len(e.certificates) > 0:
		return errors.New("none of its certificates is marked as trusted; import them with keytool -importcert, or use a PEM file")
	}
	return errors.New("it has no certificate; import an authority with keytool -importcert")
}

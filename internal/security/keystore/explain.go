package keystore

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Go's TLS decides which certificates are accepted, and it is stricter than Java's. This file only finds the reason of
// a refusal, and the way on. It never turns a refusal into a success.

const (
	usableKeys = "use a key for RSA (1024 to 8192 bits, not only for PSS), ECDSA (P-256, P-384, P-521) or Ed25519"
	wellFormed = "have it issued again without that part, which Java may tolerate"
)

// handshakeRemedies are for failures of crypto/tls that have no type, so that only their text identifies them.
var handshakeRemedies = []struct{ text, remedy string }{
	{"unsupported elliptic curve", usableKeys},
	{"tls: failed to parse client certificate", wellFormed},
	{"tls: failed to parse certificate from server", wellFormed},
	{"certificate contains an unsupported", usableKeys},
	{"certificate containing RSA key larger", usableKeys},
	{"tls: client didn't provide a certificate", "give it one from an authority of the trust store, and " + usableKeys},
	{"tls: no cipher suite supported by both", "let the client use TLS 1.3, or a suite with ECDHE and GCM that this server allows"},
	{"tls: client offered only unsupported versions", "let the client use TLS 1.2 or 1.3, as far as this server allows them"},
}

// Explain adds the reason and the way on to the error of a handshake with a server. It returns other errors unchanged.
func (s *Store) Explain(err error) error { return s.explain(err, x509.ExtKeyUsageServerAuth) }

// explain is Explain for a peer whose certificate must allow a usage.
func (s *Store) explain(err error, usage x509.ExtKeyUsage) error {
	if err == nil {
		return nil
	}
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(refused.UnverifiedCertificates) > 0 {
		chain := refused.UnverifiedCertificates
		reason := s.flaw(chain, usage)
		if reason == "" {
			reason = s.distrust(chain, refused.Err)
		}
		return fmt.Errorf("%s (%w)", reason, err)
	}
	for _, known := range handshakeRemedies {
		if strings.Contains(err.Error(), known.text) {
			return fmt.Errorf("%w; %s", err, known.remedy)
		}
	}
	return err
}

var weakSignatures = []x509.SignatureAlgorithm{x509.MD2WithRSA, x509.MD5WithRSA, x509.SHA1WithRSA, x509.DSAWithSHA1, x509.ECDSAWithSHA1}

// flaw returns a reason to refuse a chain that lies in its certificates alone, whatever the authorities are; "" if
// there is none.
func (s *Store) flaw(chain []*x509.Certificate, usage x509.ExtKeyUsage) string {
	for i, c := range chain {
		root := issued(c, c) || slices.ContainsFunc(s.authorities, c.Equal) // its own signature is not checked
		if root && i > 0 {
			break
		}
		var flaw string
		switch {
		case time.Now().After(c.NotAfter):
			flaw = "has expired on " + c.NotAfter.Format(time.DateOnly) + "; renew it"
		case !usableKey(c):
			flaw = "has a key that is not supported; " + usableKeys
		case !root && slices.Contains(weakSignatures, c.SignatureAlgorithm):
			flaw = fmt.Sprintf("is signed with %v, which can be forged; have it signed with SHA-256", c.SignatureAlgorithm)
		case !root && (c.SignatureAlgorithm == x509.UnknownSignatureAlgorithm || c.SignatureAlgorithm == x509.DSAWithSHA256):
			flaw = "has a signature that is not supported, such as SHA-224, Ed448, DSA, or RSA-PSS with a salt of another length than its hash; " +
				"have it signed with RSA or ECDSA and SHA-256 (for RSA-PSS: openssl -sigopt rsa_pss_saltlen:digest)"
		case len(c.UnhandledCriticalExtensions) > 0:
			flaw = fmt.Sprintf("has the critical extension %.100s, whose content is not supported; have it issued with that extension not critical",
				c.UnhandledCriticalExtensions[0])
		case !allows(c, usage):
			flaw = "has an extendedKeyUsage without " + usage.String() + "; have it issued with that usage"
			if i > 0 {
				flaw += ", or add it to the trust store"
			}
		}
		if flaw != "" {
			return about(c) + " " + flaw
		}
		if slices.ContainsFunc(s.authorities, func(a *x509.Certificate) bool { return issued(a, c) }) {
			break // further certificates do not count
		}
	}
	return ""
}

// distrust returns why the authorities do not accept a chain without a flaw.
func (s *Store) distrust(chain []*x509.Certificate, err error) string {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return about(invalid.Cert) + " is not valid at this time; check the clocks, or renew it"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return about(chain[0]) + " is not for this host; have it issued with the host as an alternative name"
	}
	if _, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		return about(chain[0]) + " is outside the limits of an authority in its chain; have it issued within them, or add that authority to the trust store"
	}
	last, known := chain[0], slices.Concat(s.authorities, chain[1:])
	for range min(len(chain), chainLengthMax) {
		name := last.Issuer.String()
		i := slices.IndexFunc(known, func(c *x509.Certificate) bool { return issued(c, last) })
		if i < 0 {
			if slices.ContainsFunc(known, func(c *x509.Certificate) bool {
				return !bytes.Equal(c.RawSubject, last.RawIssuer) && strings.EqualFold(c.Subject.String(), name)
			}) {
				return about(last) + " spells or encodes its issuer's name differently from the issuer's own certificate; " +
					"have it issued again with the authority's present certificate"
			}
			break
		}
		switch issuer := known[i]; {
		case !usableKey(issuer):
			return about(issuer) + " is of an authority whose key is not supported; " + usableKeys
		case issuer.Version == 3 && !issuer.IsCA || issuer.KeyUsage != 0 && issuer.KeyUsage&x509.KeyUsageCertSign == 0:
			return about(issuer) + " is not that of an authority; have it issued with basicConstraints=CA:TRUE and keyUsage=keyCertSign"
		case i >= len(s.authorities):
			last = issuer
		}
	}
	return fmt.Sprintf("%s has no valid chain to an authority of the trust store; add the present certificate of %.200s to the trust store, "+
		"or the missing part of the chain to the key store", about(chain[0]), last.Issuer)
}

// chainLengthMax bounds the work for a chain that a stranger has sent.
const chainLengthMax = 8

// about names a certificate. A stranger can have chosen its subject.
func about(c *x509.Certificate) string { return fmt.Sprintf("the certificate of %.200s", Subject(c)) }

func usableKey(c *x509.Certificate) bool {
	switch key := c.PublicKey.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= 1024 && key.N.BitLen() <= 8192
	case *ecdsa.PublicKey:
		return key.Curve != elliptic.P224()
	case ed25519.PublicKey:
		return true
	}
	return false
}

func allows(c *x509.Certificate, usage x509.ExtKeyUsage) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, usage) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

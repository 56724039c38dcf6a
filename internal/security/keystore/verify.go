package keystore

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"time"
)

// trust makes certificates the authorities. An administrator has chosen them. So, as in Java, only their names and keys
// count, and whether they may sign. Their dates, limits and other extensions do not (the JDK's PKIXValidator).
func (s *Store) trust(authorities []*x509.Certificate) {
	s.Trusted, s.authorities = x509.NewCertPool(), authorities
	for _, c := range authorities {
		s.Trusted.AddCert(&x509.Certificate{
			Raw: c.Raw, RawSubject: c.RawSubject, Subject: c.Subject, SerialNumber: c.SerialNumber, SubjectKeyId: c.SubjectKeyId,
			RawSubjectPublicKeyInfo: c.RawSubjectPublicKeyInfo, PublicKeyAlgorithm: c.PublicKeyAlgorithm, PublicKey: c.PublicKey,
			Version: c.Version, BasicConstraintsValid: c.BasicConstraintsValid, IsCA: c.IsCA, KeyUsage: c.KeyUsage,
			MaxPathLen: -1, NotAfter: time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC),
		})
		if !usableKey(c) && s.LeftOut == nil {
			s.LeftOut = errors.New(about(c) + " has a key that is not supported; " + usableKeys)
		}
	}
}

// verify checks a chain as crypto/tls does, but not the name of a host.
func (s *Store) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return errors.New("the server has no certificate")
	}
	options := x509.VerifyOptions{Roots: s.Trusted, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// checkOwn returns an error if servers with the same authorities and the same demand would refuse all own certificates.
// flawed says that other authorities would not help.
func (s *Store) checkOwn(demand tls.ClientAuthType) (flawed bool, err error) {
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if demand != tls.NoClientCert {
		usages = append(usages, x509.ExtKeyUsageClientAuth)
	}
	for _, usage := range usages {
		var refusals []error
		flaws := 0
		for i := range s.Certificates {
			chain := chainOf(&s.Certificates[i])
			if err := s.accept(chain, usage, demand); err != nil {
				refusals = append(refusals, err)
				if s.flaw(chain, usage) != "" {
					flaws++
				}
			}
		}
		if len(refusals) > 0 && len(refusals) == len(s.Certificates) {
			return flaws == len(refusals), refusals[0]
		}
	}
	return false, nil
}

// accept returns why a handshake with an own chain would fail.
func (s *Store) accept(chain []*x509.Certificate, usage x509.ExtKeyUsage, demand tls.ClientAuthType) error {
	// A server names its authorities, and a client sends only a chain that one of them has issued.
	if usage == x509.ExtKeyUsageClientAuth && s.Trusted != nil && !slices.ContainsFunc(chain, s.namesIssuerOf) {
		if demand == tls.VerifyClientCertIfGiven {
			return nil
		}
		return fmt.Errorf("%s is not sent to servers that demand one; add the certificate of %s to the trust store", about(chain[0]), chain[len(chain)-1].Issuer)
	}
	if !usableKey(chain[0]) {
		return errors.New(s.flaw(chain, usage))
	}
	return s.explain(s.verify(chain, usage), usage)
}

func (s *Store) namesIssuerOf(c *x509.Certificate) bool {
	return slices.ContainsFunc(s.authorities, func(a *x509.Certificate) bool { return bytes.Equal(a.RawSubject, c.RawIssuer) })
}

// trusts reports whether the authorities of one store accept a certificate of another.
func (s *Store) trusts(other *Store) bool {
	return slices.ContainsFunc(other.Certificates, func(c tls.Certificate) bool { return s.verify(chainOf(&c), x509.ExtKeyUsageServerAuth) == nil })
}

func chainOf(identity *tls.Certificate) (chain []*x509.Certificate) {
	for _, raw := range identity.Certificate {
		if certificate, err := x509.ParseCertificate(raw); err == nil { // it was parsed when it was read
			chain = append(chain, certificate)
		}
	}
	return chain
}

// Covers reports whether one of the endpoint's own certificates is for a host.
func (e *Endpoint) Covers(host string) bool {
	return slices.ContainsFunc(e.keys.Store().Certificates, func(c tls.Certificate) bool {
		chain := chainOf(&c)
		return len(chain) > 0 && VerifyHost(chain[0], host) == nil
	})
}

// VerifyHost checks that a certificate is for a host. Like Java, it uses the common name unless the certificate has an
// alternative name of a host, and lets a star be a part of the first label (kafka-*.example.com).
func VerifyHost(certificate *x509.Certificate, host string) error {
	err := certificate.VerifyHostname(host)
	names := certificate.DNSNames
	if net.ParseIP(host) != nil {
		if len(names)+len(certificate.IPAddresses) == 0 && certificate.Subject.CommonName == host {
			return nil
		}
		return err
	}
	if len(names) == 0 {
		names = []string{certificate.Subject.CommonName}
	}
	switch {
	case err == nil || slices.ContainsFunc(names, func(name string) bool { return matches(name, host) }):
		return nil
	case len(certificate.DNSNames) == 0:
		return fmt.Errorf("the certificate is for %q, not for %s", certificate.Subject.CommonName, host)
	}
	return err
}

func matches(name, host string) bool {
	pattern, domain, _ := strings.Cut(strings.ToLower(name), ".")
	first, rest, _ := strings.Cut(strings.ToLower(strings.TrimSuffix(host, ".")), ".")
	if domain != rest || first == "" {
		return false
	}
	if domain == "" || strings.ContainsAny(pattern, `?[\`) {
		return pattern == first
	}
	matched, _ := path.Match(pattern, first) // it has only stars, so it is well formed
	return matched
}

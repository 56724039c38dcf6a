package keystore

import (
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

// trust makes certificates the authorities. Like Java, it ignores their dates: an administrator has chosen them.
func (s *Store) trust(authorities []*x509.Certificate) {
	s.Trusted = x509.NewCertPool()
	for _, certificate := range authorities {
		timeless := *certificate
		timeless.NotBefore, timeless.NotAfter = time.Time{}, time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
		s.Trusted.AddCert(&timeless)
	}
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	if len(chain) == 0 {
		return errors.New("the server has no certificate")
	}
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(options)
	return err
}

// checkAcceptable returns an error if servers with the same authorities would refuse the certificates for a reason that
// lies in these alone.
func (s *Store) checkAcceptable() (err error) {
	if s.trusts(s) {
		return nil
	}
	for i := range s.Certificates {
		if err = acceptable(&s.Certificates[i]); err == nil {
			return nil
		}
	}
	return err
}

var weakSignatures = []x509.SignatureAlgorithm{x509.MD2WithRSA, x509.MD5WithRSA, x509.SHA1WithRSA, x509.DSAWithSHA1, x509.ECDSAWithSHA1}

func acceptable(identity *tls.Certificate) error {
	if leaf := identity.Leaf; time.Now().After(leaf.NotAfter) {
		return fmt.Errorf("the certificate of %s has expired on %s; renew it", Subject(leaf), leaf.NotAfter.Format(time.DateOnly))
	}
	for _, c := range chainOf(identity) {
		if slices.Contains(weakSignatures, c.SignatureAlgorithm) && !issued(c, c) { // a root's own signature is not checked
			return fmt.Errorf("the certificate of %s is signed with %v, which can be forged; have it signed with SHA-256",
				Subject(c), c.SignatureAlgorithm)
		}
	}
	return nil
}

// trusts reports whether the authorities of one store accept a certificate of another.
func (s *Store) trusts(other *Store) bool {
	return slices.ContainsFunc(other.Certificates, func(c tls.Certificate) bool { return verifyChain(chainOf(&c), s.Trusted) == nil })
}

func chainOf(identity *tls.Certificate) (chain []*x509.Certificate) {
	for _, raw := range identity.Certificate {
		if certificate, err := x509.ParseCertificate(raw); err == nil { // it was parsed when it was read
			chain = append(chain, certificate)
		}
	}
	return chain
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

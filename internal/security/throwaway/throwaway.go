// Package throwaway makes the certificates of a cluster for tests: an authority, one for the servers and one for a client.
// It keeps no key of the authority, so a client that trusts it trusts only these.
package throwaway

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// The files that Write makes. JKS is the format that every version of Kafka's Java client reads by default.
const (
	Authority         = "ca.pem"
	Server            = "server.pem" // its key and its certificate
	ClientCertificate = "client.pem"
	ClientKey         = "client.key"
	TrustStore        = "truststore.jks"
	KeyStore          = "client.jks"
)

// StorePassword opens TrustStore and KeyStore. It is no secret: ClientKey lies next to them.
const StorePassword = "understudy"

// Write puts new files into a folder, and returns the same as the configuration of a client in Go. The server's
// certificate is for the loopback addresses and for host. The client's has the subject CN=user.
func Write(folder, host, user string) (*tls.Config, error) {
	authority, err := issue(nil, &x509.Certificate{
		Subject: pkix.Name{CommonName: "understudy"}, IsCA: true, KeyUsage: x509.KeyUsageCertSign,
	})
	if err != nil {
		return nil, err
	}
	server, err := issue(authority, forServer(host))
	if err != nil {
		return nil, err
	}
	client, err := issue(authority, &x509.Certificate{
		Subject: pkix.Name{CommonName: user}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return nil, err
	}
	if err := writeFiles(folder, authority, server, client); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority.certificate)
	own := tls.Certificate{Certificate: [][]byte{client.certificate.Raw}, PrivateKey: client.key}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}, nil
}

func forServer(host string) *x509.Certificate {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "localhost"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames:    []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = append(template.IPAddresses, ip)
	} else if host != "localhost" {
		template.DNSNames = append(template.DNSNames, host)
	}
	return template
}

type identity struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	pkcs8       []byte // the key
}

// issue makes a key and its certificate. Without a signer, the certificate signs itself.
func issue(signer *identity, template *x509.Certificate) (*identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	made := &identity{certificate: template, key: key}
	if signer == nil {
		signer = made
	}
	// A test may set the clock of its client to another year.
	template.NotBefore = time.Unix(0, 0)
	template.NotAfter = time.Now().AddDate(100, 0, 0)
	template.BasicConstraintsValid = true
	signed, err := x509.CreateCertificate(rand.Reader, template, signer.certificate, key.Public(), signer.key)
	if err != nil {
		return nil, err
	}
	if made.certificate, err = x509.ParseCertificate(signed); err != nil {
		return nil, err
	}
	made.pkcs8, err = x509.MarshalPKCS8PrivateKey(key)
	return made, err
}

func (i *identity) certificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.certificate.Raw})
}

func (i *identity) keyPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: i.pkcs8})
}

func (i *identity) certificateJKS() keystore.Certificate {
	return keystore.Certificate{Type: "X509", Content: i.certificate.Raw}
}

func writeFiles(folder string, authority, server, client *identity) error {
	trusted, own := keystore.New(), keystore.New()
	var trustStore, keyStore bytes.Buffer
	chain := []keystore.Certificate{client.certificateJKS(), authority.certificateJKS()}
	err := errors.Join(
		trusted.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{CreationTime: time.Now(), Certificate: authority.certificateJKS()}),
		trusted.Store(&trustStore, []byte(StorePassword)),
		own.SetPrivateKeyEntry("client", keystore.PrivateKeyEntry{CreationTime: time.Now(), PrivateKey: client.pkcs8, CertificateChain: chain}, []byte(StorePassword)),
		own.Store(&keyStore, []byte(StorePassword)),
		os.MkdirAll(folder, 0o700),
	)
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		Authority:         authority.certificatePEM(),
		Server:            append(server.keyPEM(), server.certificatePEM()...),
		ClientCertificate: client.certificatePEM(),
		ClientKey:         client.keyPEM(),
		TrustStore:        trustStore.Bytes(),
		KeyStore:          keyStore.Bytes(),
	} {
		if err := os.WriteFile(filepath.Join(folder, name), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

package main

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"understudy/internal/tools/fleet"
)

// Both kinds of server use the same version of TLS and the same cipher.
const (
	tlsVersion = tls.VersionTLS13
	tlsSuite   = tls.TLS_AES_128_GCM_SHA256
)

// secured gives brokers a second listener with TLS for clients. The protocol is SSL or SASL_SSL.
func secured(options *fleet.Options, protocol string) error {
	certificate := filepath.Join(options.Dir, "certificate.pem")
	options.SecondListener = "CLIENTS"
	maps.Copy(options.BrokerProperties, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CLIENTS:" + protocol,
		"inter.broker.listener.name":     "PLAINTEXT",
		"ssl.keystore.type":              "PEM",
		"ssl.keystore.location":          certificate,
		"ssl.enabled.protocols":          "TLSv1.3",
		"ssl.cipher.suites":              tls.CipherSuiteName(tlsSuite),
	})
	return writeCertificate(certificate)
}

// writeCertificate writes a new RSA key and its certificate.
func writeCertificate(path string) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "bench"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 0, 2)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})...)
	return os.WriteFile(path, text, 0o600)
}

// clientTLS does not check certificates: this program started the servers itself.
var clientTLS = &tls.Config{InsecureSkipVerify: true, MinVersion: tlsVersion}

func dialTCP(addr string) (net.Conn, error) { return net.Dial("tcp", addr) }

func dialTLS(addr string) (net.Conn, error) {
	conn, err := tls.Dial("tcp", addr, clientTLS)
	if err != nil {
		return nil, err
	}
	if suite := conn.ConnectionState().CipherSuite; suite != tlsSuite {
		return nil, errors.Join(fmt.Errorf("%s chose the cipher %s", addr, tls.CipherSuiteName(suite)), conn.Close())
	}
	return conn, nil
}

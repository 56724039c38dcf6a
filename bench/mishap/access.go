package main

import (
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
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"understudy/internal/tools/fleet"
)

const (
	user, password  = "app", "secret"
	plainLogin      = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	certificateFile = "certificate.pem"
	keyFile         = "key.pem" // with the certificate
)

// access is how clients reach the cluster, in the terms of each library.
type access struct {
	runtimes
	bootstrap []string
	// With a certificate, clients use TLS and log in.
	certificate string
	tls         *tls.Config
}

// secure writes a certificate for all brokers into a folder, and turns to their second listeners.
func (a *access) secure(dir string, brokers fleet.Nodes) error {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "brokers"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	a.bootstrap, a.certificate = nil, filepath.Join(dir, certificateFile)
	for _, node := range brokers {
		host, _, _ := strings.Cut(node.Second, ":")
		a.bootstrap, template.IPAddresses = append(a.bootstrap, node.Second), append(template.IPAddresses, net.ParseIP(host))
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	signed, signErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})
	a.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	a.tls.RootCAs.AppendCertsFromPEM(certificate)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), certificate...)
	return errors.Join(signErr, keyErr, os.WriteFile(a.certificate, certificate, 0o644), os.WriteFile(filepath.Join(dir, keyFile), both, 0o600))
}

func (a access) franz(options ...kgo.Opt) (*kgo.Client, error) {
	if a.tls != nil {
		options = append(options, kgo.DialTLSConfig(a.tls), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	}
	return kgo.NewClient(append(options, kgo.SeedBrokers(a.bootstrap...))...)
}

func (a access) sarama() *sarama.Config {
	config := sarama.NewConfig()
	if a.tls != nil {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, a.tls
		config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, user, password
	}
	return config
}

func (a access) librdkafkaSettings() []string {
	return a.settings("ssl.ca.location="+a.certificate, "sasl.username="+user, "sasl.password="+password)
}

func (a access) javaSettings() []string {
	return a.settings("ssl.truststore.type=PEM", "ssl.truststore.location="+a.certificate,
		"sasl.jaas.config="+plainLogin+`username="`+user+`" password="`+password+`";`)
}

func (a access) settings(secured ...string) []string {
	bootstrap := "bootstrap.servers=" + strings.Join(a.bootstrap, ",")
	if a.tls == nil {
		return []string{bootstrap}
	}
	return append(secured, bootstrap, "security.protocol=SASL_SSL", "sasl.mechanism=PLAIN")
}

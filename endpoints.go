package understudy

import (
	"crypto/tls"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/security/authentication"
	"understudy/internal/security/throwaway"
)

// Endpoint has what a client needs to use one listener. Fields that its protocol does not use are empty, and so are the
// credentials of a listener that only Config.Properties describes.
type Endpoint struct {
	Name     string   `json:"name"`
	Protocol string   `json:"protocol"`
	Brokers  []string `json:"brokers"` // the address of each broker, including killed ones

	// Mechanism is the first of the listener's sasl.enabled.mechanisms that takes a password: PLAIN by default.
	Mechanism string `json:"mechanism"`
	Username  string `json:"username"` // admin, a super user
	Password  string `json:"password"`

	// TLS trusts the brokers, and has a certificate of the super user CN=admin. The files have the same.
	TLS             *tls.Config `json:"-"`
	CAFile          string      `json:"caFile"`          // PEM
	CertificateFile string      `json:"certificateFile"` // PEM
	KeyFile         string      `json:"keyFile"`         // PEM, without a password
	TrustStore      string      `json:"trustStore"`      // JKS
	KeyStore        string      `json:"keyStore"`        // JKS
	StorePassword   string      `json:"storePassword"`   // of both stores
}

// Endpoints returns one for each listener, in the order of Config.Listeners. Faults and restarts do not change them.
func (c *Cluster) Endpoints() []Endpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []Endpoint
	for _, one := range c.brokers {
		for _, advertised := range one.Endpoints() {
			if advertised.Listener == brokersListener && c.credentials.passwords != nil {
				continue
			}
			i := slices.IndexFunc(all, func(e Endpoint) bool { return e.Name == advertised.Listener })
			if i < 0 {
				i = len(all)
				all = append(all, c.endpoint(advertised.Listener, advertised.Protocol))
			}
			all[i].Brokers = append(all[i].Brokers, advertised.Address())
		}
	}
	return all
}

func (c *Cluster) endpoint(name, protocol string) Endpoint {
	e := Endpoint{Name: name, Protocol: protocol}
	enabled := c.settings.SASL[name].Enabled
	first := slices.IndexFunc(enabled, func(mechanism string) bool { return slices.Contains(passwordMechanisms, mechanism) })
	if first >= 0 && c.credentials.passwords != nil {
		e.Mechanism = enabled[first]
		e.Username = adminUser
		e.Password = c.credentials.passwords[adminUser]
	}
	if folder := c.credentials.folder; usesTLS(protocol) && folder != "" {
		e.TLS = c.credentials.client.Clone()
		e.CAFile = filepath.Join(folder, throwaway.Authority)
		e.CertificateFile = filepath.Join(folder, throwaway.ClientCertificate)
		e.KeyFile = filepath.Join(folder, throwaway.ClientKey)
		e.TrustStore = filepath.Join(folder, throwaway.TrustStore)
		e.KeyStore = filepath.Join(folder, throwaway.KeyStore)
		e.StorePassword = throwaway.StorePassword
	}
	return e
}

// FranzGo returns the options of kgo.NewClient, followed by more.
func (e Endpoint) FranzGo(more ...kgo.Opt) []kgo.Opt {
	options := []kgo.Opt{kgo.SeedBrokers(e.Brokers...)}
	if e.TLS != nil {
		options = append(options, kgo.DialTLSConfig(e.TLS))
	}
	switch e.Mechanism {
	case authentication.Plain:
		options = append(options, kgo.SASL(plain.Auth{User: e.Username, Pass: e.Password}.AsMechanism()))
	case authentication.ScramSHA256:
		options = append(options, kgo.SASL(scram.Auth{User: e.Username, Pass: e.Password}.AsSha256Mechanism()))
	case authentication.ScramSHA512:
		options = append(options, kgo.SASL(scram.Auth{User: e.Username, Pass: e.Password}.AsSha512Mechanism()))
	}
	return append(options, more...)
}

// Librdkafka returns the settings of the clients that are built on it, such as confluent-kafka-go and kcat.
func (e Endpoint) Librdkafka() map[string]string {
	settings := e.commonSettings()
	if e.Mechanism != "" {
		settings["sasl.username"] = e.Username
		settings["sasl.password"] = e.Password
	}
	if e.CAFile != "" {
		settings["ssl.ca.location"] = e.CAFile
		settings["ssl.certificate.location"] = e.CertificateFile
		settings["ssl.key.location"] = e.KeyFile
	}
	return settings
}

// Java returns the settings of Apache Kafka's clients and tools.
func (e Endpoint) Java() map[string]string {
	settings := e.commonSettings()
	if e.Mechanism != "" {
		settings["sasl.jaas.config"] = jaasLogin(e.Mechanism, e.Username, e.Password, nil)
	}
	if e.TrustStore != "" {
		settings["ssl.truststore.location"] = e.TrustStore
		settings["ssl.truststore.password"] = e.StorePassword
		settings["ssl.keystore.location"] = e.KeyStore
		settings["ssl.keystore.password"] = e.StorePassword
		settings["ssl.key.password"] = e.StorePassword
	}
	return settings
}

func (e Endpoint) commonSettings() map[string]string {
	settings := map[string]string{"bootstrap.servers": strings.Join(e.Brokers, ","), "security.protocol": e.Protocol}
	if e.Mechanism != "" {
		settings["sasl.mechanism"] = e.Mechanism
	}
	return settings
}

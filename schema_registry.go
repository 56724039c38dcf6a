package understudy

import (
	"crypto/tls"
	"maps"
	"net"
	"path/filepath"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"understudy/internal/platform/port"
	"understudy/internal/process/config"
	"understudy/internal/process/server"
	"understudy/internal/schemas/service"
	"understudy/internal/security/keystore"
	"understudy/internal/security/throwaway"
)

// SchemaRegistry has what a client needs to use the schema registry. It asks for a password if any of Config.Listeners
// has SASL or TLS, and uses TLS if any has that. Fields that it does not use are empty.
type SchemaRegistry struct {
	URL      string `json:"url"`
	Username string `json:"username"` // admin
	Password string `json:"password"`

	// TLS trusts the registry. The files have the same.
	TLS           *tls.Config `json:"-"`
	CAFile        string      `json:"caFile"`     // PEM
	TrustStore    string      `json:"trustStore"` // JKS
	StorePassword string      `json:"storePassword"`
}

// SchemaRegistry returns the registry of Config.SchemaRegistry. Without one, the URL is empty. Faults and restarts of
// brokers do not change it.
func (c *Cluster) SchemaRegistry() SchemaRegistry {
	if c.registry == nil {
		return SchemaRegistry{}
	}
	r := SchemaRegistry{URL: c.registry.URL()}
	if c.credentials.passwords != nil {
		r.Username, r.Password = adminUser, c.credentials.passwords[adminUser]
	}
	if folder := c.credentials.folder; folder != "" {
		r.TLS = &tls.Config{RootCAs: c.credentials.client.RootCAs}
		r.CAFile = filepath.Join(folder, throwaway.Authority)
		r.TrustStore = filepath.Join(folder, throwaway.TrustStore)
		r.StorePassword = throwaway.StorePassword
	}
	return r
}

// Java returns the settings of Confluent's serializers for Java.
func (r SchemaRegistry) Java() map[string]string {
	settings := map[string]string{"schema.registry.url": r.URL}
	if r.Username != "" {
		settings["basic.auth.credentials.source"] = "USER_INFO"
		settings["basic.auth.user.info"] = r.Username + ":" + r.Password
	}
	if r.TrustStore != "" {
		settings["schema.registry.ssl.truststore.location"] = r.TrustStore
		settings["schema.registry.ssl.truststore.password"] = r.StorePassword
	}
	return settings
}

// listenForRegistry opens the registry's port before the brokers start, because they report it.
func (c *Cluster) listenForRegistry() (err error) {
	if c.config.SchemaRegistry != "" {
		c.registryPort, err = port.Listen("the schema registry's address", c.config.SchemaRegistry)
	}
	return err
}

// announceRegistry adds the URL of a registry without a login to the settings of a broker.
func (c *Cluster) announceRegistry(values map[string]string) {
	if c.registryPort == nil || c.credentials.passwords != nil {
		return
	}
	address := c.registryPort.Addr().(*net.TCPAddr)
	host := address.IP.String()
	if address.IP.IsUnspecified() {
		host = c.listening.host
	}
	values[config.SchemaRegistryKey] = "http://" + net.JoinHostPort(host, strconv.Itoa(address.Port))
}

// checkRegistry returns an error if the registry would open a cluster that Config.Properties protect.
func (c *Cluster) checkRegistry() error {
	if c.registryPort == nil || c.credentials.passwords != nil {
		return nil
	}
	return server.CheckOpenToAll(c.settings)
}

// startRegistry starts the registry as a client of the running brokers. In a secured cluster it acts as admin. It knows
// no ACLs, so with an authorizer it admits no other user.
func (c *Cluster) startRegistry() (err error) {
	if c.registryPort == nil {
		return nil
	}
	made := service.Config{Listener: c.registryPort, Client: server.RegistryClient(c.settings, c.brokers...), Logger: c.config.Logger}
	if passwords := c.credentials.passwords; passwords != nil {
		made.Client = append(made.Client, kgo.SASL(plain.Auth{User: adminUser, Pass: passwords[adminUser]}.AsMechanism()))
		made.Secured, made.Passwords = true, maps.Clone(passwords)
		if c.settings.ACLs {
			made.Passwords = map[string]string{adminUser: passwords[adminUser]}
		}
	}
	if c.credentials.folder != "" {
		made.TLS = &keystore.TLS{Keys: keystore.Files{KeyPath: filepath.Join(c.credentials.folder, throwaway.Server)}}
	}
	c.registry, err = service.Start(made)
	return err
}

func (c *Cluster) stopRegistry() error {
	if c.registry != nil {
		return c.registry.Close()
	}
	if c.registryPort != nil {
		_ = c.registryPort.Close() // a failed start of the registry has closed it
	}
	return nil
}

package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/process/config"
	"understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
)

// CheckOpenToAll returns an error unless every client may use a broker. Only then can a schema registry without a
// login run next to it.
func CheckOpenToAll(settings *config.Broker) error {
	var protection string
	switch {
	case len(settings.SASL) > 0:
		protection = "SASL"
	case len(settings.TLS) > 0:
		protection = "TLS"
	case settings.ACLs:
		protection = "ACLs"
	default:
		return nil
	}
	return fmt.Errorf(`the brokers use %s, so a schema registry needs passwords: leave its option out, and run "understudy registry" `+
		"with client properties and passwords; see docs/schema-registry.md", protection)
}

// RegistryClient returns how a schema registry reaches the brokers in its process, through their inter-broker listener.
// It dials the ports that they have bound: an advertised address may only work outside of a container.
func RegistryClient(settings *config.Broker, brokers ...*broker.Broker) []kgo.Opt {
	between := func(e cluster.Endpoint) bool { return e.Listener == settings.InterBrokerListener }
	at := slices.IndexFunc(settings.Listeners, between) // the settings have been checked
	var seeds []string
	bound := map[string]string{}
	for _, one := range brokers {
		address := net.JoinHostPort(settings.Listeners[at].Host, strconv.Itoa(int(one.Ports()[at]))) // without a host, it is this machine
		for _, advertised := range one.Endpoints() {
			if between(advertised) {
				seeds, bound[advertised.Address()] = append(seeds, advertised.Address()), address
			}
		}
	}
	dialer := net.Dialer{Timeout: 10 * time.Second}
	return []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if own, found := bound[address]; found {
			address = own
		}
		return dialer.DialContext(ctx, network, address)
	})}
}

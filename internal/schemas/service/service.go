// Package service runs a schema registry: it joins the store and the REST interface, and decides who may connect.
// The registry is an ordinary client of the brokers.
package service

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/security/keystore"
)

// The defaults of a Config.
const (
	DefaultAddress = "127.0.0.1:8081"
	DefaultTopic   = "_schemas"
	DefaultGroup   = "schema-registry"
)

// Config says where a registry listens, and how it reaches its cluster.
type Config struct {
	Address  string       // host:port; port 0 takes a free one; "": DefaultAddress
	Listener net.Listener // replaces Address; the Service closes it, also if Start fails
	Client   []kgo.Opt    // the brokers, the dialer and the login
	Topic    string       // "": DefaultTopic
	Group    string       // in which other registries on the topic elect their leader; "": DefaultGroup

	TLS       *keystore.TLS     // with it, the port speaks only HTTPS
	Passwords map[string]string // by user, for HTTP's basic authentication; empty: no login
	// Secured says that the cluster lets only known clients in. Start then demands Passwords, or client certificates.
	// A SASL login in Client implies it.
	Secured bool
	// ClearPasswords allows Passwords without TLS at an address that other machines can reach.
	ClearPasswords bool

	Logger *slog.Logger // nil: no log
}

// Service is a running registry.
type Service struct {
	url string
}

// Start listens and returns. It does not wait for the brokers: requests do. The first write creates the topic.
func Start(config Config) (*Service, error) {
	return nil, errors.New("the schema registry is not written yet")
}

// URL returns the address for clients, such as http://127.0.0.1:8081. It has a loopback address in the place of
// 0.0.0.0 or [::].
func (s *Service) URL() string { return s.url }

// Ready returns when the registry has read its topic, or has found that there is none yet.
func (s *Service) Ready(ctx context.Context) error { return ctx.Err() }

// Close ends all requests and connections. It does not wait for the brokers.
func (s *Service) Close() error { return nil }

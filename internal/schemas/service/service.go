// Package service runs a schema registry: it joins the store and the REST interface, and decides who may connect.
// The registry is an ordinary client of the brokers.
package service

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/port"
	"understudy/internal/schemas/avro"
	"understudy/internal/schemas/catalog"
	"understudy/internal/schemas/format"
	"understudy/internal/schemas/jsonschema"
	"understudy/internal/schemas/protobuf"
	"understudy/internal/schemas/rest"
	"understudy/internal/schemas/store"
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
	Group    string       // in which other registries on the topic elect their leader; "": the registry looks for it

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
	url    string
	client *kgo.Client
	store  *store.Store
	server *http.Server
	served chan struct{}
}

// Start listens and returns. It does not wait for the brokers: requests do. The first write creates the topic.
func Start(config Config) (_ *Service, err error) {
	listener, logger := config.Listener, cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	if listener == nil {
		if listener, err = port.Listen("the address of the schema registry", cmp.Or(config.Address, DefaultAddress)); err != nil {
			return nil, err
		}
	}
	listener = descriptors.Share(listener) // brokers in the same process need files
	s := &Service{served: make(chan struct{})}
	defer func() {
		if err != nil {
			_ = listener.Close() // nothing was accepted
		}
	}()
	address, err := netip.ParseAddrPort(listener.Addr().String())
	if err != nil {
		return nil, err
	}
	accepting, scheme := listener, "http"
	if config.TLS != nil {
		if accepting, err = encrypted(listener, *config.TLS, logger); err != nil {
			return nil, err
		}
		scheme = "https"
	}
	// The store repeats what fails, at the leader of that moment.
	own := []kgo.Opt{kgo.RequiredAcks(kgo.AllISRAcks()), kgo.RequestRetries(0), kgo.DisableClientMetrics()}
	if s.client, err = kgo.NewClient(slices.Concat([]kgo.Opt{kgo.ClientID("schema-registry")}, config.Client, own)...); err != nil {
		return nil, err
	}
	if logins, _ := s.client.OptValue(kgo.SASL).([]sasl.Mechanism); len(logins) > 0 {
		config.Secured = true
	}
	if err := config.checkAccess(address.Addr()); err != nil {
		s.client.Close()
		return nil, err
	}
	s.url = scheme + "://" + reachable(address).String()
	topic, group := cmp.Or(config.Topic, DefaultTopic), config.Group
	if group == "" && topic == DefaultTopic {
		group = DefaultGroup
	}
	s.store = store.Open(store.Config{
		Client: s.client, Topic: topic, Group: group, SearchGroups: config.Group == "", Logger: logger,
		Empty: catalog.New(map[string]format.Parser{"AVRO": avro.Parse, "JSON": jsonschema.Parse, "PROTOBUF": protobuf.Parse}),
	})
	s.server = &http.Server{
		Handler:           newGate(&config, address.Addr(), rest.New(s.store)),
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, WriteTimeout: 2 * time.Minute, IdleTimeout: 5 * time.Minute,
		MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	go func() {
		defer close(s.served)
		if err := s.server.Serve(accepting); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the schema registry no longer accepts connections", "error", err)
		}
	}()
	return s, nil
}

func reachable(address netip.AddrPort) netip.AddrPort {
	if address.Addr().IsUnspecified() {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), address.Port())
	}
	return address
}

// URL returns the address for clients, such as http://127.0.0.1:8081. It has a loopback address in the place of
// 0.0.0.0 or [::].
func (s *Service) URL() string { return s.url }

// Ready returns when the registry has read its topic, or has found that there is none yet. It warns if writes
// would be refused, because reads are still useful.
func (s *Service) Ready(ctx context.Context) error {
	if err := s.store.Sync(ctx); err != nil {
		return err
	}
	if err := s.store.CheckWrites(ctx); err != nil {
		s.store.Logger.Warn("the schema registry only reads", "why", err)
	}
	return nil
}

// Close ends all requests and connections. It does not wait for the brokers.
func (s *Service) Close() error {
	err := s.server.Close()
	<-s.served
	s.store.Close()
	s.client.Close()
	return err
}

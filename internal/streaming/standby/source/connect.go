package source

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"understudy/internal/process/profile"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// Network is how a broker reaches a source. The simulator has its own.
type Network interface {
	Seeds() ([]string, error)
	// Dial returns a connection that is logged in, and lowers the versions of requests as far as necessary.
	Dial(ctx context.Context, address string, options wire.ClientOptions) (peers.Connection, error)
}

// Open returns the network of a source, which is a list of addresses, or the absolute path of a file with the properties
// of a Java client. So the secrets stay on the brokers' disks.
func Open(source string, logger *slog.Logger) Network {
	return &sockets{source: source, logger: logger}
}

// rereadAfter is how soon a changed password or certificate counts, once a connection has failed.
const rereadAfter = 2 * time.Second

type sockets struct {
	source string
	logger *slog.Logger

	mu       sync.Mutex
	readAt   time.Time
	failed   bool // the reading, or a connection since
	seeds    []string
	security profile.Security
	err      error
}

func (s *sockets) settings() ([]string, profile.Security, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readAt.IsZero() || s.failed && time.Since(s.readAt) > rereadAfter {
		s.err = s.readLocked()
		s.readAt, s.failed = time.Now(), s.err != nil
	}
	return s.seeds, s.security, s.err
}

func (s *sockets) readLocked() (err error) {
	properties := map[string]string{"bootstrap.servers": s.source}
	if filepath.IsAbs(s.source) {
		if properties, err = profile.Read(s.source); err != nil {
			return err
		}
	}
	if s.seeds = profile.Addresses(properties["bootstrap.servers"]); len(s.seeds) == 0 {
		return fmt.Errorf("%s: add the addresses of brokers, bootstrap.servers=HOST:PORT", s.source)
	}
	if s.security, err = profile.SecurityOf(properties, s.logger); err != nil {
		return fmt.Errorf("%s: %w", s.source, err)
	}
	return nil
}

func (s *sockets) Seeds() ([]string, error) {
	seeds, _, err := s.settings()
	return seeds, err
}

func (s *sockets) Dial(ctx context.Context, address string, options wire.ClientOptions) (peers.Connection, error) {
	_, security, err := s.settings()
	if err != nil {
		return nil, err
	}
	options.DialContext = security.Dial
	c := &connection{}
	if c.Client, err = wire.Dial(ctx, address, options); err == nil {
		if err = c.greet(ctx, address, security.Login); err == nil {
			return c, nil
		}
		c.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = true
	return nil, err
}

// connection lowers each request to the versions that its broker serves.
type connection struct {
	*wire.Client
	served map[int16]wire.VersionRange
}

// oldestFetch is the version of Kafka 1.1.
const oldestFetch = 7

func (c *connection) greet(ctx context.Context, address string, login sasl.Mechanism) error {
	response, err := c.Client.Do(ctx, kmsg.NewPtrApiVersionsRequest()) // in version 0, which every release answers
	if err != nil {
		return fmt.Errorf("no answer in Kafka's protocol; check the port and security.protocol: %w", err)
	}
	c.served = map[int16]wire.VersionRange{}
	for _, api := range response.(*kmsg.ApiVersionsResponse).ApiKeys {
		c.served[api.ApiKey] = wire.VersionRange{Min: api.MinVersion, Max: api.MaxVersion}
	}
	if c.served[kmsg.Fetch.Int16()].Max < oldestFetch {
		return errors.New("it is no broker of Kafka 1.1 or later")
	}
	if login == nil {
		return nil
	}
	return c.LogIn(ctx, func(ctx context.Context) error { return c.logIn(ctx, address, login) })
}

func (c *connection) logIn(ctx context.Context, address string, login sasl.Mechanism) error {
	response, err := c.Do(ctx, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: login.Name()})
	if err != nil {
		return err
	}
	if handshake := response.(*kmsg.SASLHandshakeResponse); handshake.ErrorCode != 0 {
		return fmt.Errorf("it refuses the mechanism %s, and offers %v: %w", login.Name(), handshake.SupportedMechanisms, kerr.ErrorForCode(handshake.ErrorCode))
	}
	session, message, err := login.Authenticate(ctx, address)
	for done := false; err == nil && (!done || len(message) > 0); {
		if response, err = c.Do(ctx, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: message}); err != nil {
			return err
		}
		reply := response.(*kmsg.SASLAuthenticateResponse)
		if refused := kerr.ErrorForCode(reply.ErrorCode); refused != nil {
			return fmt.Errorf("it refuses the login: %w", refused)
		}
		if message = nil; !done {
			done, message, err = session.Challenge(reply.SASLAuthBytes)
		}
	}
	return err
}

func (c *connection) Start(request kmsg.Request, done func(kmsg.Response, error)) {
	switch served, known := c.served[request.Key()]; {
	case !known || request.GetVersion() < served.Min:
		done(nil, fmt.Errorf("%w: %s", wire.ErrNotServed, kmsg.NameForKey(request.Key())))
	case request.GetVersion() > served.Max:
		c.Client.Start(peers.InVersion(request, served.Max), done)
	default:
		c.Client.Start(request, done)
	}
}

func (c *connection) Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return c.Await(ctx, request, c.Start)
}

package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/socket"
	"understudy/internal/process/config"
	"understudy/internal/process/profile"
	"understudy/internal/streaming/wire"
	"understudy/internal/tools/schemaregistry"
)

// RequestTimeout is how long a request is repeated while the cluster does not answer it.
const RequestTimeout = 15 * time.Second

// Connection says how to reach a cluster: its brokers, and the properties of a Java client, which
// Apache's tools read from a file.
type Connection struct {
	Servers    string
	Properties map[string]string
	ZooKeeper  map[string]string // the properties for the connections to its ensemble
	Profile    string            // the absolute path of the file that has all this, or ""
	unnamed    bool              // the user has named no cluster
}

// ConnectionTo returns how to reach a cluster. It is given by addresses, or by a file with client
// properties, among them bootstrap.servers. A profile is such a file in the user's configuration folder.
func ConnectionTo(cluster string) (Connection, error) {
	if cluster == "" {
		return Connection{Servers: "127.0.0.1:9092", ZooKeeper: map[string]string{}, unnamed: true}, nil
	}
	path := cluster
	if _, err := os.Stat(path); err != nil {
		if strings.Contains(cluster, ":") {
			return Connection{Servers: cluster, ZooKeeper: map[string]string{}}, nil
		}
		if errors.Is(err, fs.ErrPermission) && filepath.Base(cluster) != cluster { // a path, not a profile
			return Connection{}, err
		}
		dir, err := os.UserConfigDir()
		if err != nil {
			return Connection{}, err
		}
		path = filepath.Join(dir, "understudy", cluster+".properties")
	}
	properties, err := profile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Connection{}, fmt.Errorf("there is no cluster %s: give HOST:PORT, a file with client properties, or write a profile into %s", cluster, path)
	}
	if err != nil {
		return Connection{}, err
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return Connection{}, err
	}
	to := Connection{Servers: properties["bootstrap.servers"], Properties: properties, ZooKeeper: map[string]string{}, Profile: absolute}
	delete(properties, "bootstrap.servers")
	for name, value := range properties {
		if config.IsZooKeeperClientKey(name) {
			to.ZooKeeper[name] = value
			delete(properties, name)
		}
	}
	if to.Servers == "" && to.ZooKeeper["zookeeper.connect"] == "" {
		return Connection{}, fmt.Errorf("%s: add the addresses of brokers, bootstrap.servers=HOST:PORT", path)
	}
	return to, nil
}

// Client is a connection to a cluster, with kadm's functions for administration.
type Client struct {
	*kadm.Client
	Requests *kgo.Client
	warnings io.Writer  // may be nil
	dials    *impatient // may be nil
	source   atomic.Pointer[source]
}

// ErrNoBroker means that none of the brokers that the user has named answers.
var ErrNoBroker = errors.New("no broker answers")

// ConnectUntil is Connect, but returns when ctx ends. The client library cannot be interrupted while it waits for a
// server's first answer, so the attempt ends in the background.
func (c Connection) ConnectUntil(ctx context.Context, warnings io.Writer, more ...kgo.Opt) (*Client, error) {
	type result struct {
		client *Client
		err    error
	}
	done := make(chan result)
	go func() {
		client, err := c.Connect(warnings, more...)
		select {
		case done <- result{client, err}:
		case <-ctx.Done():
			if err == nil {
				client.Close()
			}
		}
	}()
	select {
	case connected := <-done:
		return connected.client, connected.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Connect connects to the brokers.
func (c Connection) Connect(warnings io.Writer, more ...kgo.Opt) (*Client, error) {
	if c.Servers == "" {
		return nil, errors.New("add the addresses of brokers to the client properties, bootstrap.servers=HOST:PORT")
	}
	options, dial, err := c.options(warnings)
	if err != nil {
		return nil, err
	}
	_ = socket.Await(context.Background(), profile.Addresses(c.Servers)) // ping reports a failure
	requests, dials, err := newRequests(dial, append(options, more...))
	if err != nil {
		return nil, err
	}
	seeds, err := ping(requests, profile.Addresses(c.Servers))
	if err != nil {
		requests.Close()
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			return nil, fmt.Errorf("the broker at %s refuses the login: %w", c.Servers, err)
		}
		if closed := new(kgo.ErrFirstReadEOF); errors.As(err, &closed) {
			err = fmt.Errorf("%w Or is it another server's port, such as ZooKeeper's?", err) // kgo's text ends with a question
		}
		if c.unnamed {
			err = fmt.Errorf("%w; name another cluster with --cluster or UNDERSTUDY_CLUSTER", err)
		}
		return nil, fmt.Errorf("%w at %s: %w", ErrNoBroker, c.Servers, err)
	}
	client := &Client{Client: kadm.NewClient(requests), Requests: requests, warnings: warnings, dials: dials}
	if err := client.meet(context.Background(), seeds); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// retryTimeout lets a question that another broker can take over outlast one that hangs, for which kgo waits up to 20 s.
func retryTimeout(key int16) time.Duration {
	if slices.Contains([]kmsg.Key{kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeGroups, kmsg.OffsetFetch}, kmsg.Key(key)) {
		return RequestTimeout + 10*time.Second
	}
	return RequestTimeout
}

func (c Connection) options(warnings io.Writer) ([]kgo.Opt, dialer, error) {
	security, err := profile.SecurityOf(c.Properties, slog.New(slog.NewTextHandler(warnings, nil)))
	for _, name := range security.Unused {
		if !schemaregistry.IsProperty(name) {
			fmt.Fprintf(warnings, "WARN: the client property %s has no effect here\n", name)
		}
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(profile.Addresses(c.Servers)...), kgo.RetryTimeoutFn(retryTimeout), kgo.RequestRetries(30),
		kgo.SoftwareNameAndVersion(wire.SoftwareName, "1"), // a fenced cluster serves no other client
	}
	if id := c.Properties["client.id"]; id != "" {
		options = append(options, kgo.ClientID(id))
	}
	if security.Login != nil {
		options = append(options, kgo.SASL(security.Login))
	}
	return options, security.Dial, err
}

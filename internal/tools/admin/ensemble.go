package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
)

// FindEnsemble returns how to connect to the ensemble of a cluster, which is given by its own
// addresses, by those of its brokers, by a file with client properties, or by a profile.
func FindEnsemble(ctx context.Context, cluster string) (zkclient.Config, error) {
	to, err := ConnectionTo(cluster)
	if err != nil {
		return zkclient.Config{}, err
	}
	ensemble, named, err := to.Ensemble(ctx)
	if err != nil || named {
		return ensemble, err
	}
	ensemble, err = to.FindEnsemble(ctx)
	if err != nil && ensemble.Servers == "" {
		return ensemble, fmt.Errorf("%s is no coordinator, and no broker that knows one: %w", cluster, err)
	}
	return ensemble, err
}

// FindEnsemble is like LocateEnsemble, and checks that an ensemble which the brokers name is theirs.
func (c Connection) FindEnsemble(ctx context.Context) (zkclient.Config, error) {
	ensemble, err := c.LocateEnsemble(ctx)
	if err != nil || ensemble.ClusterID == "" {
		return ensemble.Config, err
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	session, err := ensemble.Connect(ctx)
	if err == nil {
		_ = session.Close() // otherwise the session ends by its timeout
	}
	return ensemble.Config, err
}

// LocateEnsemble returns how to connect to the ensemble. The brokers know where it is, unless the
// properties have zookeeper.connect.
func (c Connection) LocateEnsemble(ctx context.Context) (ensemble Ensemble, err error) {
	if ensemble.Config, err = ZooKeeperClient(c.ZooKeeper); err != nil || ensemble.Servers != "" {
		return ensemble, err
	}
	client, err := c.ConnectUntil(ctx, io.Discard)
	if err != nil {
		return ensemble, err
	}
	defer client.Close()
	state, err := ReadTopicMetadata(ctx, client)
	if err != nil {
		return ensemble, err
	}
	state.DropReplaced()
	ensemble.ClusterID = state.Metadata.Cluster
	ensemble.Servers, err = findZooKeeper(ctx, client, state.Brokers)
	return ensemble, err
}

// Ensemble returns how to connect to the ensemble, and whether the user has named its members and not
// brokers.
func (c Connection) Ensemble(ctx context.Context) (ensemble zkclient.Config, named bool, err error) {
	ensemble, err = ZooKeeperClient(c.ZooKeeper)
	if err != nil || c.Servers == "" {
		return ensemble, true, err
	}
	if protocol := strings.ToUpper(c.Properties["security.protocol"]); protocol != "" && protocol != "PLAINTEXT" {
		return ensemble, false, nil // only brokers have that, and a port with TLS would wait for more of the question
	}
	if named = isMember(ctx, ensemble, c.Servers); named {
		ensemble.Servers = c.Servers
	}
	return ensemble, named, nil
}

// ZooKeeperClient returns how to connect to an ensemble, with the properties of ZooKeeper's own
// client or of a broker. Servers is zookeeper.connect.
func ZooKeeperClient(properties map[string]string) (zkclient.Config, error) {
	client := zkclient.Config{Servers: properties["zookeeper.connect"]}
	security, err := config.ParseZooKeeperClient(properties)
	if err != nil {
		return client, err
	}
	client.User, client.Password = security.User, security.Password
	if security.Kerberos != nil {
		client.Kerberos, err = kerberos.New(*security.Kerberos)
		if err != nil {
			return client, fmt.Errorf("login to the coordinators: %w", err)
		}
	}
	if security.TLS == nil {
		return client, nil
	}
	endpoint, err := keystore.NewEndpoint(*security.TLS, slog.New(slog.DiscardHandler))
	if err != nil {
		return client, fmt.Errorf("TLS to the coordinators: %w", err)
	}
	client.Secure = endpoint.Secure
	return client, nil
}

// JVMProperties returns the properties that an environment variable has for Java, as -DNAME=VALUE.
func JVMProperties(variable string) map[string]string {
	properties := map[string]string{}
	for word := range strings.FieldsSeq(os.Getenv(variable)) {
		if name, value, found := strings.Cut(strings.TrimPrefix(word, "-D"), "="); found {
			properties[name] = value
		}
	}
	return properties
}

// isMember reports whether one of the servers is a member of an ensemble. A broker closes the connection.
// It asks all at the same time, because any of them may hang.
func isMember(ctx context.Context, client zkclient.Config, servers string) bool {
	hosts, _, _ := strings.Cut(servers, "/")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	var found atomic.Bool
	var asking sync.WaitGroup
	for host := range strings.SplitSeq(hosts, ",") {
		asking.Go(func() {
			answer, err := client.FourLetterWord(ctx, host, "srvr")
			if err == nil && isZooKeeper(answer) {
				found.Store(true)
				cancel()
			} else if !isDialError(err) { // probably a broker, and then so are the others
				time.AfterFunc(seedGrace+2*time.Since(began), cancel)
			}
		})
	}
	asking.Wait()
	return found.Load()
}

// isZooKeeper reports whether a member gave this answer to srvr: its state, that it has no quorum,
// or that the word is not in the whitelist.
func isZooKeeper(answer string) bool {
	return strings.Contains(strings.ToLower(answer), "zookeeper") || strings.Contains(answer, "whitelist")
}

func findZooKeeper(ctx context.Context, client *Client, brokers []int32) (string, error) {
	for _, id := range brokers { // one that answers is enough
		settings, _, err := brokerSettings(ctx, client, []int32{id})
		if connect := ZooKeeperConnect(settings); err == nil && connect != "" {
			return connect, nil
		}
	}
	return "", errors.New("no broker says where its coordinators are: name them")
}

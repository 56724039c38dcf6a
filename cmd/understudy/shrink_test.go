package main

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"understudy"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// startWithSession starts one broker, and returns its ensemble and a session with it.
func startWithSession(t *testing.T) (zkclient.Config, *zkclient.Client) {
	t.Helper()
	running, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = running.Stop(context.Background()) })
	ensemble := zkclient.Config{Servers: running.ZooKeeper()}
	client, err := zkclient.Connect(t.Context(), ensemble)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return ensemble, client
}

func TestShrinkKeepsBrokersWithReplicas(t *testing.T) {
	ensemble, client := startWithSession(t)
	assignment := `{"version":2,"partitions":{"0":[1,2],"1":[1,3],"2":[1,3]}}` // brokers 2 and 3 are down
	if err := client.Do(t.Context(), zkclient.Create(registry.TopicPath("orders"), []byte(assignment), 0)).Err; err != nil {
		t.Fatal(err)
	}
	err := shrinking{brokers: 2, coordinators: 1}.run(t.Context(), ensemble, io.Discard)
	if want := "broker 3 has replicas (2, such as orders-1): move them first"; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("without broker 3: %v", err)
	}
	if err := (shrinking{brokers: 3, coordinators: 1}).run(t.Context(), ensemble, io.Discard); err != nil {
		t.Errorf("with all brokers: %v", err)
	}
	if err := (shrinking{brokers: 3}).run(t.Context(), ensemble, io.Discard); err != nil {
		t.Errorf("with the ensemble of others: %v", err)
	}
}

func TestShrinkKeepsASpareReplica(t *testing.T) {
	ensemble, client := startWithSession(t)
	create := func(path string, data []byte) {
		if err := client.Do(t.Context(), zkclient.Create(path, data, 0)).Err; err != nil {
			t.Fatal(err)
		}
	}
	own := registry.EncodeConfig(map[string]string{"min.insync.replicas": "1"})
	create(registry.TopicConfigPath("decided"), own)
	create(registry.TopicPath("decided"), []byte(`{"version":2,"partitions":{"0":[1,2]}}`))
	create(registry.TopicPath("orders"), []byte(`{"version":2,"partitions":{"0":[1],"1":[1,2],"2":[1,2,3]}}`))
	upgrade := func(from, to int) error {
		return shrinking{brokers: 3, minimum: to, before: installed{minimum: from}}.run(t.Context(), ensemble, io.Discard)
	}
	if err := upgrade(1, 2); err == nil || !strings.Contains(err.Error(), "(1, such as orders-1)") {
		t.Errorf("a higher minimum: %v", err)
	}
	if err := errors.Join(upgrade(2, 2), upgrade(1, 0), upgrade(0, 2)); err != nil {
		t.Errorf("no known rise: %v", err)
	}
	create(registry.ConfigPath("brokers", "<default>"), own)
	if err := upgrade(1, 2); err != nil {
		t.Errorf("with a stored default: %v", err)
	}
}

func TestShrinkRefusesAnotherProtocolWhileBrokersRun(t *testing.T) {
	running, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = running.Stop(context.Background()) }()
	for _, test := range []struct {
		brokers            int
		listener, protocol string
		refused            bool
	}{{3, "PLAINTEXT", "PLAINTEXT", false}, {3, "SASL_SSL", "SASL_SSL", true}, {3, "PLAINTEXT", "SSL", true}, {1, "SSL", "SSL", false}} {
		s := shrinking{brokers: test.brokers, listener: cluster.Endpoint{Listener: test.listener, Protocol: test.protocol}}
		err := s.run(t.Context(), zkclient.Config{Servers: running.ZooKeeper()}, io.Discard)
		if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), "cannot change one at a time") {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestShrinkWithoutEnsemble(t *testing.T) {
	answers := map[string]error{"absent": &net.DNSError{IsNotFound: true}, "unknown": &net.DNSError{IsTimeout: true}}
	lookup := func(_ context.Context, host string) ([]string, error) { return nil, answers[host] }
	for hosts, passes := range map[string]bool{"absent absent": true, "absent running": false, "unknown absent": false, "": false} {
		err := shrinking{leaving: strings.Fields(hosts), lookup: lookup}.withoutEnsemble(t.Context(), errors.New("no answer"), io.Discard)
		if (err == nil) != passes {
			t.Errorf("%q: %v", hosts, err)
		}
	}
	for before, passes := range map[int]bool{1: true, 2: true, 3: false} { // the pod of the third broker is pending
		s := shrinking{brokers: 2, before: installed{brokers: before}, leaving: []string{"absent"}, lookup: lookup}
		if err := s.withoutEnsemble(t.Context(), errors.New("no answer"), io.Discard); (err == nil) != passes {
			t.Errorf("from %d brokers: %v", before, err)
		}
	}
}

func TestMembersAbove(t *testing.T) {
	const list = "server.1=a:2888:3888:participant;2181\nserver.3=c:2888:3888:participant\nserver.10=d:2888:3888:observer\nversion=100000000"
	if got := membersAbove(1, list); !slices.Equal(got, []string{"3", "10"}) {
		t.Errorf("got %v", got)
	}
}

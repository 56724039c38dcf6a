package main

import (
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"understudy/internal/process/container"
)

// TestWithoutContainer runs "understudy container" as a process of the machine.
func TestWithoutContainer(t *testing.T) {
	for name, test := range map[string]struct {
		role, environment, want string // the keys that decide who can connect
	}{
		"nothing is set":            {"", "", "listeners=PLAINTEXT://localhost:9092"},
		"clients on this machine":   {"", "KAFKA_ADVERTISED_LISTENERS=A://localhost:1,B://127.0.0.1:2", "listeners=A://localhost:1,B://localhost:2"},
		"clients on other machines": {"", "KAFKA_ADVERTISED_LISTENERS=A://example.org:1", "listeners=A://0.0.0.0:1"},
		"an address is set":         {"", "KAFKA_LISTENERS=A://:9092", "listeners=A://:9092"},
		"a coordinator":             {container.ZooKeeper, "", "server.1=localhost:2888:3888;localhost:2181"},
		"Confluent's variables":     {container.ZooKeeper, "ZOOKEEPER_CLIENT_PORT=2181", "clientPort=2181 clientPortAddress=localhost"},
		"an ensemble": {container.ZooKeeper, "ZOO_SERVERS=server.1=a:2888:3888;2181 server.2=b:2888:3888;2181",
			"server.1=a:2888:3888;2181 server.2=b:2888:3888;2181"},
	} {
		environment := map[string]string{}
		if key, value, found := strings.Cut(test.environment, "="); found {
			environment[key] = value
		}
		plan, err := container.Read(test.role, environment, fstest.MapFS{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		keepLocal(&plan, environment)
		all := maps.Clone(plan.Broker)
		if all == nil || test.role == container.ZooKeeper {
			all = plan.Member
		}
		var got []string
		for key, value := range all {
			if key == "listeners" || strings.HasPrefix(key, "clientPort") || strings.HasPrefix(key, "server.") {
				got = append(got, key+"="+value)
			}
		}
		slices.Sort(got)
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%s: got %s, want %s", name, text, test.want)
		}
	}
}

func TestInContainer(t *testing.T) {
	link := func(target string) fstest.MapFS {
		return fstest.MapFS{"proc/self/ns/pid": {Data: []byte(target), Mode: fs.ModeSymlink}}
	}
	docker := link(firstNamespace)
	docker[".dockerenv"] = &fstest.MapFile{}
	for name, test := range map[string]struct {
		system string
		root   fs.FS
		want   bool
	}{
		"macOS": {"darwin", fstest.MapFS{}, false}, "a Linux machine": {"linux", link(firstNamespace), false},
		"a container of any kind": {"linux", link("pid:[4026532201]"), true}, "Docker with --pid=host": {"linux", docker, true},
	} {
		if got := inContainer(test.system, test.root); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

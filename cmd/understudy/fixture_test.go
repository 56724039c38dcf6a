//go:build unix

package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port"
	"understudy/internal/platform/port/porttest"
)

// converse sends requests to a fixture, and expects a text in each answer. In the end, no file may be left.
func converse(t *testing.T, exchanges [][2]string) {
	t.Helper()
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	in, requests := io.Pipe()
	answers, out := io.Pipe()
	ended := make(chan error)
	go func() { ended <- runFixture(t.Context(), in, out) }()
	reader, ports := bufio.NewReader(answers), regexp.MustCompile(`(127.0.0.1:)\d+`)
	for _, exchange := range exchanges {
		_, err := fmt.Fprintln(requests, exchange[0])
		must.NoError(t, err)
		if answer, err := reader.ReadString('\n'); !strings.Contains(answer+ports.ReplaceAllString(answer, "${1}PORT"), exchange[1]) {
			t.Errorf("%s: want %s, got %s %v", exchange[0], exchange[1], answer, err)
		}
	}
	must.NoError(t, requests.Close())
	must.NoError(t, <-ended)
	if left, err := os.ReadDir(temporary); len(left) > 0 || err != nil {
		t.Errorf("left: %v %v", left, err)
	}
}

func TestFixtureNamesMistakes(t *testing.T) {
	converse(t, [][2]string{
		{`heal`, `start is the first request`},
		{`start {"broker": 3}`, `unknown field \"broker\"`},
		{`start {"brokers": 0}`, `0 brokers: give 1 to 100`},
		{`start {"brokers": "3"}`, `brokers cannot be this string`},
		{`start {"topics": "orders"}`, `topics cannot be this string`},
		{`start {"topics": [{"name": "orders", "partition": 3}]}`, `unknown field \"partition\"`},
		{`start {"settings": {"num.partition": 3}}`, `num.partition: no such key; did you mean num.partitions?`},
		{`start {"settings": {"log.dirs": "data"}}`, `log.dirs: a temporary cluster sets this key itself`},
		{`start {"settings": {"num.partitions": null}}`, `the setting num.partitions needs a text`},
		{`start {"settings": {"num.partitions": "many"}}`, `num.partitions`},
		{`start {"ports": 9092}`, `ports cannot be this number`},
		{`start {"ports": [70000]}`, `has no port from 0 to 65535`},
		{`start {"zookeeperPort": -1}`, `has no port from 0 to 65535`},
		{`start {"schemaRegistry": "yes"}`, `the schema registry is true, false or a port`},
		{`start {"schemaRegistry": 70000}`, `has no port from 0 to 65535`},
		{`start {"ports": [1], "listeners": [{"ports": [2]}]}`, `has ports of its own`},
		{`start {"listeners": ["TLS"]}`, `give one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL`},
		{`start {"listeners": [{"port": 9092}]}`, `a listener is a protocol, or has protocol, name and ports`},
		{`start {"listeners": ["SASL_SSL"], "users": ["alice"]}`, `users cannot be this array`},
	})
}

func TestFixtureNamesOneListener(t *testing.T) {
	longtest.Slow(t)
	converse(t, [][2]string{{
		`start {"brokers": 2, "settings": {"listeners": "A://127.0.0.1:0,B://localhost:0", "listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT", "inter.broker.listener.name": "B"}}`,
		`"kafka":"127.0.0.1:PORT,127.0.0.1:PORT"`,
	}})
}

func TestFixtureHasFixedPorts(t *testing.T) {
	longtest.Slow(t)
	ports, err := port.Spare(2)
	must.NoError(t, err)
	taken := porttest.Listen(t).Addr().(*net.TCPAddr).Port
	converse(t, [][2]string{
		{fmt.Sprintf(`start {"ports": [%d]}`, taken), `address already in use; stop the server that has it`},
		{fmt.Sprintf(`start {"zookeeperPort": %d}`, taken), `address already in use; stop the server that has it`},
		{
			fmt.Sprintf(`start {"ports": [%d], "zookeeperPort": %d, "listeners": ["SSL"]}`, ports[0], ports[1]),
			fmt.Sprintf(`"kafka":"127.0.0.1:%d","zookeeper":"127.0.0.1:%d","endpoints":[{"name":"SSL"`, ports[0], ports[1]),
		},
	})
}

func TestFixtureHasBrokerZero(t *testing.T) {
	longtest.Slow(t)
	converse(t, [][2]string{
		{`start {"brokers": 2, "topics": ["orders"], "settings": {"broker.id": 0}}`, `"result"`},
		{`provoke {"fault": "kill"}`, `give a broker`},
		{`provoke {"fault": "drop", "broker": 0}`, `"broker":0`},
		{`provoke {"fault": "move-leader", "topic": "orders", "broker": 0}`, `to 0"`},
		{`provoke {"fault": "kill", "topic": "orders"}`, `"broker":0`},
		{`heal`, `{"result":null}`},
		{`provoke {"fault": "pause", "broker": 0}`, `paused broker 0`},
	})
}

func TestFixtureReplacesAKilledLeader(t *testing.T) {
	longtest.Slow(t)
	converse(t, [][2]string{
		{`start {"topics": [{"name": "orders", "replicas": 2}]}`, `INVALID_REPLICATION_FACTOR`},
		{`start {"brokers": 2, "topics": ["orders"], "settings": {"num.partitions": 2, "auto.create.topics.enable": false}}`, `{"result":{"kafka":"127.0.0.1:`},
		{`start {}`, `only the first`},
		{`provoke {"fault": "explode"}`, `explode`},
		{`provoke {"fault": "drop", "broker": 0}`, `there is no broker 0`},
		{`provoke {"fault": "kill", "topic": "orders", "partition": 1}`, `the leader of orders-1`},
		{`heal`, `{"result":null}`},
		{`faults`, `{"result":[]}`},
		{`provoke {"fault": "move-leader", "topic": "orders"}`, `"done":1`},
		{`provoke {"fault": "pause", "group": "audit"}`, `"done":1`},
		{`faults`, `"fault":"pause"`},
		{`stop`, `there is no request \"stop\"`},
	})
}

package addresses

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

const key = "understudy.service.address.listener=CLIENTS"

func TestIPv4(t *testing.T) { onSite(t, ipv4, failAndReturn) }
func TestIPv6(t *testing.T) { onSite(t, ipv6, failAndReturn) }

func (s *site) startThree() {
	for id := 1; id <= 3; id++ {
		s.brokers[id] = s.start(s.broker(id, s.at(100+id, 9092), key))
		s.until("a broker serves", func() bool { return ask(s.at(100+id, 9092)) == nil })
	}
}

func failAndReturn(s *site) {
	s.startThree()
	address := s.at(102, 9092)
	refused := func() bool { return errors.Is(ask(address), syscall.ECONNREFUSED) }
	returned := func() bool { return ask(address) == nil && !s.has(1, 102) && !s.has(3, 102) }
	for _, topic := range []string{"t", "__consumer_offsets"} {
		s.run("%s tool kafka-topics --bootstrap-server %s --create --topic %s --replica-assignment 2", s.program, address, topic)
	}
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaID, fetch.MinBytes, fetch.MaxWaitMillis = 4, -1, 1, 300_000
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1000}}}}
	join := &kmsg.JoinGroupRequest{
		Version: 1, Group: "g", SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000, ProtocolType: "p", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "n"}},
	}
	fetching, joining := s.pending(address, fetch), s.pending(address, join)
	s.awaitStored(joining.LocalAddr().String())

	s.cut(2)
	s.signal(2, syscall.SIGSTOP)
	s.until("the fetch is reset", func() bool { return errors.Is(read(fetching), syscall.ECONNRESET) })
	s.until("the JoinGroup is reset", func() bool { return errors.Is(read(joining), syscall.ECONNRESET) })
	s.until("a dead machine's clients are refused", refused)
	for _, tool := range []string{"doctor " + s.at(101, 9092), "explain --last --cluster " + s.at(254, 2181)} {
		s.until(tool+" names the holder", func() bool {
			output, _ := s.try(s.program + " " + tool)
			return strings.Contains(output, "Broker 3 holds "+s.host(102))
		})
	}
	if shown := s.run("%s explain t -o json --cluster %s", s.program, s.at(254, 2181)); !strings.Contains(strings.Join(strings.Fields(shown), ""),
		`"displacedAddresses":[{"address":"`+s.host(102)+`","owner":2,"holder":3}]`) {
		s.Errorf("explain does not name the holder: %s", shown)
	}
	s.until("the metric does", func() bool {
		return strings.Contains(s.metrics(3), `understudy_service_address_held{address="`+s.host(102)+`",owner="2"} 1`)
	})
	s.heal(2)
	s.signal(2, syscall.SIGCONT)
	s.until("the owner is back", returned)

	s.cut(2)
	s.until("a cut machine's clients are refused", refused)
	s.heal(2)
	s.until("only the owner has the address", returned)

	s.signal(2, syscall.SIGTERM)
	s.until("a stopped broker's address is held", func() bool { return s.has(3, 102) && !s.has(2, 102) && refused() })
	s.signal(3, syscall.SIGSTOP)
	s.brokers[2] = s.start(s.broker(2, address, key))
	s.until("a frozen holder has lost it", returned)

	s.signal(2, syscall.SIGKILL)
	s.until("a killed broker's address is held", func() bool { return s.has(1, 102) })
	s.start(s.broker(2, s.at(2, 9092)))
	s.until("a start without the key has freed it", func() bool { return !s.has(1, 102) && !s.has(2, 102) })
}

func TestClientOnAFrozenBrokersMachine(t *testing.T) {
	onSite(t, ipv4, func(s *site) {
		s.startThree()
		s.start("ip netns exec m2 " + s.file("client", "#!/bin/bash", "exec cat </dev/tcp/10.0.0.102/9092"))
		connection := func() []string {
			return strings.Fields(s.run("ip netns exec m2 ss -Htn state established dst 10.0.0.102:9092"))
		}
		s.until("the client is connected", func() bool { return len(connection()) > 0 })
		s.awaitStored(connection()[2])
		s.signal(2, syscall.SIGSTOP)
		s.until("it is reset", func() bool { return len(connection()) == 0 })
	})
}

// When a machine's address is removed, the kernel drops or promotes the service address.
func TestMachineGetsItsAddressAgain(t *testing.T) {
	onSite(t, ipv4, func(s *site) {
		s.start(s.broker(1, s.at(101, 9092), key))
		shows := func(text string) bool { return strings.Contains(s.run("ip -n m1 -4 addr"), text) }
		settled := func() bool {
			return shows("10.0.0.1/24 scope global eth0") && shows("10.0.0.101/24") && !shows("/32") && ask(s.at(101, 9092)) == nil
		}
		s.until("the broker serves", settled)
		s.until("it has bound its last port to the machine's address", func() bool { return s.run("ip netns exec m1 ss -Htln sport 9091") != "" })
		for promote := range 2 {
			s.run("ip netns exec m1 sysctl net.ipv4.conf.all.promote_secondaries=%[1]d net.ipv4.conf.eth0.promote_secondaries=%[1]d", promote)
			s.run("ip -n m1 addr del 10.0.0.1/24 dev eth0")
			s.until("the service address has no subnet", func() bool { return shows("10.0.0.101/32") })
			s.run("ip -n m1 addr add 10.0.0.1/24 dev eth0; ip -n m1 route replace default via 10.0.0.254")
			s.until("the machine's address is the primary one", settled)
		}
	})
}

func TestOtherAdvertisedAddressWarns(t *testing.T) {
	onSite(t, ipv4, func(s *site) {
		broker := s.broker(1, s.at(101, 9092), key, "advertised.listeners=PLAINTEXT://10.0.0.1:9093,CLIENTS://10.0.0.1:9092")
		log := s.file("log")
		s.start(s.file("logging", "#!/bin/sh", "exec "+broker+" 2>"+log))
		s.until("the broker warns", func() bool { return strings.Contains(s.run("cat %s", log), "does not lead to the service address") })
	})
}

func TestWrongSettingsStopTheStart(t *testing.T) {
	for name, f := range map[string]family{"IPv4": ipv4, "IPv6": ipv6} {
		t.Run(name, func(t *testing.T) { onSite(t, f, startWrongly) })
	}
}

func startWrongly(s *site) {
	s.start("setpriv --bounding-set -all,+sys_admin,+net_admin,+net_raw " + s.broker(1, s.at(101, 9092), key)) // ip needs the first
	s.until("a broker serves", func() bool { return ask(s.at(101, 9092)) == nil })
	s.run("ip -n m2 addr add %s dev eth0", s.host(22))
	fails := func(line, cause string) {
		if output, err := s.try("timeout 30 " + line); err == nil || !strings.Contains(output, cause) {
			s.Errorf("want %q, got %v: %s", cause, err, output)
		}
	}
	fails(s.broker(2, s.at(22, 9092), key), "one of this machine's own addresses")
	fails(s.broker(2, s.at(4, 9092), key), "another machine has it")
	fails(s.broker(2, s.at(101, 9092), key), "broker 1 uses it")
	fails(s.broker(2, s.at(0, 9092), key), "is reserved")
	fails(s.broker(2, net.JoinHostPort(s.clients+"9", "9092"), key), "in no subnet")
	fails(s.broker(2, s.at(102, 9092), key, "understudy.service.address.command=/bin/false"), "/bin/false take: exit status 1")
	fails(s.broker(2, s.at(102, 9092), key, "understudy.service.address.command="+s.file("slow", "#!/bin/sh", "sleep 600"),
		"understudy.service.address.command.timeout.ms=100"), "killed after 100ms")
	fails("setpriv --bounding-set -net_raw "+s.broker(2, s.at(102, 9092), key), "CAP_NET_RAW")
	fails(s.broker(2, s.at(101, 9092), key)+" --override broker.id=1 --override log.dirs="+s.dir+"/copy", "another broker with broker.id=1")
	if !s.has(2, 22) || s.has(2, 102) || s.has(2, 101) {
		s.Errorf("the addresses have changed: %s", s.run("ip -n m2 addr"))
	}
}

// The router's table plays a cloud's.
func TestCommand(t *testing.T) {
	onSite(t, ipv4, func(s *site) {
		move := s.file("move", "#!/bin/sh", `echo "$@" >>"$0.log"`, `[ ! -e "$0.fails.$1" ] || exit 1`,
			`[ $2 = release ] || ip -n router route replace $3 via $1`)
		for id := 1; id <= 3; id++ {
			address := fmt.Sprintf("10.0.9.%d:9092", id)
			s.start(s.broker(id, address, key, "understudy.service.address.command="+move+" "+s.host(id), "understudy.service.address.command.timeout.ms=3000"))
			s.until("a broker serves", func() bool { return ask(address) == nil })
		}
		s.cut(2)
		s.until("clients are refused", func() bool { return errors.Is(ask("10.0.9.2:9092"), syscall.ECONNREFUSED) })
		s.heal(2)
		s.until("the owner is back", func() bool { return ask("10.0.9.2:9092") == nil })
		s.until("the holder has released it", func() bool { return strings.Contains(s.run("cat %s.log", move), "10.0.0.3 release 10.0.9.2") })

		s.file("move.fails.10.0.0.3")
		s.cut(2)
		s.until("the next broker refuses them", func() bool { return errors.Is(ask("10.0.9.2:9092"), syscall.ECONNREFUSED) })
		s.until("the first has given up", func() bool { return !strings.Contains(s.run("ip -n m3 addr"), "10.0.9.2") })
	})
}

func TestHAProxy(t *testing.T) {
	onSite(t, ipv4, func(s *site) {
		const address = "10.0.1.254:19092"
		s.start(s.broker(2, s.at(2, 9092)))
		s.start("ip netns exec router haproxy -f ../../examples/haproxy/haproxy.cfg")
		s.until("the broker serves", func() bool { return ask(address) == nil })
		conn, err := send(address, &kmsg.ApiVersionsRequest{})
		must.NoError(s, err)
		defer conn.Close()
		s.until("it has answered", func() bool { return read(conn) == nil })
		s.cut(2)
		s.until("the connection ends", func() bool { err := read(conn); return err != nil && !os.IsTimeout(err) })
		s.heal(2)
		s.until("it serves again", func() bool { return ask(address) == nil })
	})
}

// send opens a connection that sends nothing but one request, not even probes of TCP.
func send(address string, request kmsg.Request) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: 200 * time.Millisecond, KeepAlive: -1}).Dial("tcp", address)
	if err == nil {
		_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, request, 1))
	}
	return conn, err
}

func read(conn net.Conn) error {
	conn.SetReadDeadline(time.Now().Add(time.Second))
	_, err := conn.Read(make([]byte, 4096))
	return err
}

func ask(address string) error {
	conn, err := send(address, &kmsg.ApiVersionsRequest{})
	if err != nil {
		return err
	}
	defer conn.Close()
	return read(conn)
}

// pending returns a connection whose request waits in the broker.
func (s *site) pending(address string, request kmsg.Request) (conn net.Conn) {
	s.until(kmsg.NameForKey(request.Key())+" waits", func() bool {
		var err error
		if conn, err = send(address, request); err != nil {
			return false
		}
		waits := os.IsTimeout(read(conn))
		if !waits {
			conn.Close()
		}
		return waits
	})
	return conn
}

func (s *site) awaitStored(source string) {
	_, port, err := net.SplitHostPort(source)
	must.NoError(s, err)
	client, _, err := zk.Connect([]string{s.at(254, 2181)}, 30*time.Second, zk.WithLogInfo(false))
	must.NoError(s, err)
	defer client.Close()
	s.until("the ensemble knows the connection", func() bool {
		names, _, _ := client.Children("/understudy/addresses")
		for _, name := range names {
			if data, _, _ := client.Get("/understudy/addresses/" + name); strings.Contains(string(data), port) {
				return true
			}
		}
		return false
	})
}

func (s *site) metrics(id int) string {
	response, err := (&http.Client{Transport: &http.Transport{}}).Get("http://" + s.at(id, 9091) + "/metrics") // without a proxy
	must.NoError(s, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must.NoError(s, err)
	return string(text)
}

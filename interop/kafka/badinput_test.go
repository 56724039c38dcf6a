package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

// closesOn sends bytes to a server and checks that it closes the connection without an answer.
func closesOn(t *testing.T, addr string, bytes []byte) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(bytes); err != nil {
		return // closed while we were writing
	}
	answer, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection stays open after %d bytes that are no request", len(bytes))
	}
	if len(answer) > 0 {
		t.Errorf("answered %d bytes to what is no request", len(answer))
	}
}

func TestGarbageOnEitherPort(t *testing.T) {
	longtest.Require(t)
	noise := make([]byte, 4096)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range noise {
		noise[i] = byte(random.Uint32())
	}
	noise[0] = 0x7f // a length of about 2 GiB, so that the server need not wait for the rest
	for _, port := range []struct{ name, addr string }{{"kafka", seeds()[0]}, {"zookeeper", single.Field("zookeeper")}} {
		t.Run(port.name, func(t *testing.T) {
			closesOn(t, port.addr, noise)
			closesOn(t, port.addr, binary.BigEndian.AppendUint32(nil, 0x7fffffff))
			closesOn(t, port.addr, binary.BigEndian.AppendUint32(nil, 0xfffffff0))
			closesOn(t, port.addr, []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))
		})
	}
	if answer, err := fleet.FourLetterWord(single.Field("zookeeper"), "ruok"); err != nil || answer != "imok" {
		t.Errorf("ruok is answered by %q, %v", answer, err)
	}
	produceLines(t, seeds()[0], topicName(t), lines("still serving", 10))
}

// leaderOf returns the leader of partition 0 and another broker. It waits until the broker that it
// asks knows the topic: CreateTopics only waits for the controller.
func leaderOf(t *testing.T, client *kgo.Client, topic string) (leader, other int32) {
	t.Helper()
	request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	harness.Until(t, "a leader and another broker", func() error {
		response, err := request.RequestWith(harness.Limited(t), client)
		must.NoError(t, err)
		if len(response.Topics) == 1 && len(response.Topics[0].Partitions) == 1 && response.Topics[0].Partitions[0].Leader >= 0 {
			leader = response.Topics[0].Partitions[0].Leader
			for _, broker := range response.Brokers {
				if other = broker.NodeID; other != leader {
					return nil
				}
			}
		}
		return fmt.Errorf("%+v", response)
	})
	return leader, other
}

func produceRaw(t *testing.T, ctx context.Context, client *kgo.Client, broker int32, topic string, records []byte) kmsg.ProduceResponse {
	t.Helper()
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}},
	}}
	response, err := client.Broker(int(broker)).RetriableRequest(ctx, request)
	must.NoError(t, err)
	return *response.(*kmsg.ProduceResponse)
}

func TestWrongProduceRequests(t *testing.T) {
	longtest.Require(t)
	ctx, topic := harness.Limited(t), topicName(t)
	// These versions identify topics by name, not by id.
	client := harness.Client(t, kgo.SeedBrokers(seeds()...), kgo.MaxVersions(kversion.V3_9_0()))
	harness.CreateTopics(t, kadm.NewClient(client), 1, 3, nil, topic)
	leader, follower := leaderOf(t, client, topic)
	good := record.Single(time.Now().UnixMilli(), []byte("one"))
	flipped := bytes.Clone(good)
	flipped[len(flipped)-2] ^= 0x40
	for _, test := range []struct {
		name    string
		broker  int32
		topic   string
		records []byte
		want    error
	}{
		{"good", leader, topic, good, nil},
		{"wrong CRC", leader, topic, flipped, kerr.CorruptMessage},
		{"cut short", leader, topic, good[:len(good)-3], kerr.InvalidRecord},
		{"follower", follower, topic, good, kerr.NotLeaderForPartition},
		{"unknown topic", leader, topic + "-unknown", good, kerr.UnknownTopicOrPartition},
	} {
		t.Run(test.name, func(t *testing.T) {
			response := produceRaw(t, ctx, client, test.broker, test.topic, test.records)
			partition := response.Topics[0].Partitions[0]
			if err := kerr.ErrorForCode(partition.ErrorCode); !errors.Is(err, test.want) {
				t.Fatalf("got %v, want %v", err, test.want)
			}
			if errors.Is(test.want, kerr.NotLeaderForPartition) && (partition.CurrentLeader.LeaderID != leader || len(response.Brokers) == 0) {
				t.Errorf("the new leader is not named: %+v, %v", partition.CurrentLeader, response.Brokers)
			}
		})
	}
}

// refusesToStart runs the program, and expects exit status 1 and one line that contains the texts.
func refusesToStart(t *testing.T, wants []string, args ...string) {
	t.Helper()
	command := exec.CommandContext(harness.Limited(t), program, args...)
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	err := command.Run()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		t.Fatalf("%v: %v, want exit status 1\n%s%s", args, err, stdout.String(), stderr.String())
	}
	last := stderr.String()
	last = strings.TrimRight(last, "\n")
	last = last[strings.LastIndexByte(last, '\n')+1:]
	for _, want := range wants {
		if !strings.Contains(last, want) {
			t.Errorf("%v: the last line does not say %q:\n%s", args, want, last)
		}
	}
}

func TestRefusedStarts(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	file := func(name, text string) string { return harness.WriteFile(t, dir, name, text) }
	zookeeper, kafka := single.Field("zookeeper"), seeds()[0]
	broker := "broker.id=77\nzookeeper.connect=" + zookeeper + "\nlisteners=PLAINTEXT://127.0.0.1:0\n"

	file("foreign/meta.properties", "version=0\nbroker.id=77\ncluster.id=AAAAAAAAAAAAAAAAAAAAAA\n")
	file("apache/version-2/snapshot.0", "")
	start := func(kafka, zookeeper, data string) []string {
		return []string{"start", "--kafka", kafka, "--zookeeper", zookeeper, "--data", data}
	}
	brokerWith := func(line string) []string {
		return []string{"broker", "--config", harness.WriteFile(t, t.TempDir(), "server.properties", broker+line+"\n")}
	}
	const free = "127.0.0.1:0"
	for name, test := range map[string]struct{ args, wants []string }{
		"kafka port in use":           {start(kafka, free, filepath.Join(dir, "a")), []string{kafka}},
		"zookeeper port in use":       {start(free, zookeeper, filepath.Join(dir, "b")), []string{zookeeper}},
		"data in use":                 {start(free, free, single.Field("data")), []string{single.Field("data")}},
		"another cluster's directory": {brokerWith("log.dirs=" + filepath.Join(dir, "foreign")), []string{"AAAAAAAAAAAAAAAAAAAAAA"}},
		"bad value":                   {brokerWith("log.segment.bytes=lots"), []string{"log.segment.bytes", "lots"}},
		"security setting":            {brokerWith("sasl.login.class=com.example.Login"), []string{"sasl.login.class"}},
		"unknown key, strict":         {append(brokerWith("num.partitons=3"), "--strict"), []string{"num.partitons", "num.partitions"}},
		"advertised 0.0.0.0":          {brokerWith("advertised.listeners=PLAINTEXT://0.0.0.0:9092"), []string{"advertised.listeners"}},
		"Apache's coordinator data": {
			[]string{"coordinator", "--config", file("zoo.cfg", "clientPort=0\ndataDir="+filepath.Join(dir, "apache")+"\n")}, []string{"snapshot.0", "damaged"},
		},
	} {
		t.Run(name, func(t *testing.T) { refusesToStart(t, test.wants, test.args...) })
	}
}

// TestCorruptedTail damages the end of a segment after kill -9; everything before it must survive.
func TestCorruptedTail(t *testing.T) {
	longtest.Require(t)
	dir, topic, ctx := filepath.Join(t.TempDir(), "data"), topicName(t), harness.Limited(t)
	process := startIn(t, dir)
	want := lines("before the damage", 1000)
	produceLines(t, process.Field("kafka"), topic, want)
	process.Kill()
	segments, err := filepath.Glob(filepath.Join(dir, "*", topic+"-0", "*.log"))
	if err != nil || len(segments) != 1 {
		nested, _ := filepath.Glob(filepath.Join(dir, "*", "*", topic+"-0", "*.log"))
		if segments = nested; len(segments) != 1 {
			t.Fatalf("the segment of %s-0 is not found below %s: %v, %v", topic, dir, segments, err)
		}
	}
	segment, err := os.OpenFile(segments[0], os.O_APPEND|os.O_WRONLY, 0)
	must.NoError(t, err)
	if _, err := segment.Write(bytes.Repeat([]byte("torn"), 100)); err != nil {
		t.Fatal(err)
	}
	segment.Close()
	process = startIn(t, dir)
	sameLines(t, consumeLines(t, process.Field("kafka"), topic, 1000), want)
	produceLines(t, process.Field("kafka"), topic, lines("after the damage", 10))
	if err := process.Stop(ctx); err != nil {
		t.Fatal(err)
	}
}

package standby

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
)

var debezium = foreign.Set{Name: "debezium", Jars: []string{
	"io.debezium:debezium-storage-kafka:3.2.0.Final", "io.debezium:debezium-core:3.2.0.Final", "org.apache.kafka:connect-runtime:3.9.2", "org.slf4j:slf4j-nop:1.7.36",
}}

const sparkVersion = "4.2.1"

func TestApplicationsAfterASwitch(t *testing.T)   { playApplications(t, false) }
func TestApplicationsAfterAFailover(t *testing.T) { playApplications(t, true) }

// playApplications has programs that calculate with offsets, or read to a topic's end. The failover loses the last records.
func playApplications(t *testing.T, failover bool) {
	longtest.Require(t)
	s := setUp(t, scenario{source: ours, brokers: 3})
	harness.CreateTopics(t, s.admin(s.Source), 1, 3, nil, "schemas", "events", "lines")
	s.command("follow", strings.Join(s.Link.Addrs(), ","))
	schemas, batches := s.java("Schemas", "schemas"), s.spark()
	s.writeEvents(20)
	s.expectCount("Debezium", schemas(), 0)
	s.expectCount("Spark", batches(), 20)
	passLine := s.connect()
	passLine("first")
	s.catchUp()

	kept := 5
	if failover {
		s.Link.Shut()
		kept = 0
	}
	s.writeEvents(5)
	passLine("last")
	if failover {
		s.Source.KillAll()
		t.Log(s.command("failover", "--yes"))
		must.NoError(t, s.Lead(t.Context(), s.Standby))
	} else {
		_, err := s.Command(t.Context(), s.Hooks(t.Context()), "switch")
		must.NoError(t, err)
		s.Source.KillAll()
	}

	passLine("new")
	s.readToEnd(20 + kept)
	s.expectCount("Debezium", schemas(), 1)
	s.writeEvents(20)
	s.expectCount("Spark", batches(), kept+20)
}

func (s *stage) servers() string { return strings.Join(s.Clients.Addrs(), ",") }

func (s *stage) expectCount(who, output string, want int) {
	s.t.Helper()
	if strings.TrimSpace(output) != fmt.Sprint(want) {
		s.t.Errorf("%s has read %q records, want %d", who, output, want)
	}
}

func (s *stage) writeEvents(count int) {
	writer := harness.Client(s.t, kgo.SeedBrokers(s.Clients.Addrs()...), kgo.DefaultProduceTopic("events"))
	defer writer.Close()
	for range count {
		harness.Produce(s.t, writer, kgo.StringRecord("event"))
	}
}

func (s *stage) run(program string, args ...string) string {
	command := exec.CommandContext(harness.Limited(s.t), program, args...)
	command.Env = append(os.Environ(), "SPARK_LOCAL_IP=127.0.0.1", "SPARK_LOCAL_HOSTNAME=localhost")
	return harness.Output(s.t, command)
}

// java returns a function that runs a class of testdata for a topic.
func (s *stage) java(class, topic string) func() string {
	jars := foreign.ClassPath(s.t, debezium)
	classes := foreign.Classes(s.t, jars, "testdata/"+class+".java") + string(os.PathListSeparator) + jars
	return func() string {
		return s.run("java", "-XX:TieredStopAtLevel=1", "-cp", classes, class, s.servers(), topic)
	}
}

func (s *stage) spark() func() string {
	python, checkpoint := foreign.Python(s.t, "pyspark=="+sparkVersion), s.t.TempDir()
	jars := foreign.Artifacts(s.t, "org.apache.spark:spark-sql-kafka-0-10_2.13:"+sparkVersion, "org.apache.spark:spark-token-provider-kafka-0-10_2.13:"+sparkVersion,
		"org.apache.kafka:kafka-clients:3.9.2", "org.apache.commons:commons-pool2:2.12.1")
	return func() string {
		return s.run(python, "-B", "testdata/batches.py", s.servers(), "events", checkpoint, filepath.Join(jars, "*.jar"))
	}
}

// connect starts a worker that copies a file through a topic into another file. passLine returns when a line has arrived.
func (s *stage) connect() (passLine func(string)) {
	t, dir, url := s.t, s.t.TempDir(), "http://"+porttest.Address(s.t)
	settings := fmt.Sprintf("bootstrap.servers=%s\nlisteners=%s\ngroup.id=connect\noffset.flush.interval.ms=1000\nplugin.discovery=service_load\n", s.servers(), url)
	for _, kind := range []string{"config", "offset", "status"} {
		settings += fmt.Sprintf("%s.storage.topic=connect-%[1]s\n%[1]s.storage.partitions=1\n", kind)
	}
	for _, part := range []string{"key", "value"} {
		settings += part + ".converter=org.apache.kafka.connect.storage.StringConverter\n"
	}
	worker := foreign.Java(t.Context(), t, foreign.Connect, "org.apache.kafka.connect.cli.ConnectDistributed", harness.WriteFile(t, dir, "settings", settings))
	must.NoError(t, worker.Start())
	t.Cleanup(func() { _ = worker.Wait() }) // the end of the context has killed it
	for _, kind := range []string{"Source", "Sink"} {
		body := fmt.Sprintf(`{"connector.class": "FileStream%s", "file": %q, "topic": "lines", "topics": "lines"}`, kind, harness.WriteFile(t, dir, kind, ""))
		eventually(t, "the connector "+kind, func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url+"/connectors/"+kind+"/config", strings.NewReader(body))
			must.NoError(t, err)
			request.Header.Set("Content-Type", "application/json")
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			if response.StatusCode > http.StatusCreated {
				err = errors.New(response.Status)
			}
			return errors.Join(err, response.Body.Close())
		})
	}
	return func(line string) {
		input, err := os.OpenFile(filepath.Join(dir, "Source"), os.O_APPEND|os.O_WRONLY, 0)
		must.NoError(t, err)
		_, err = fmt.Fprintln(input, line)
		must.NoError(t, errors.Join(err, input.Close()))
		eventually(t, "the line "+line, func() error {
			if got := harness.ReadFile(t, filepath.Join(dir, "Sink")); !strings.HasSuffix(got, line+"\n") {
				return fmt.Errorf("the worker has written %q", got)
			}
			return nil
		})
	}
}

// readToEnd expects that each library reaches the end of a topic that has got no record since the takeover.
func (s *stage) readToEnd(want int) {
	t := s.t
	s.expectCount("franz-go", fmt.Sprint(s.read("events")["event/0"]), want)
	s.expectCount("Java", s.java("ToEnd", "events")(), want)
	s.expectCount("librdkafka", s.run(foreign.Python(t, "confluent-kafka==2.16.1"), "-B", "testdata/to_end.py", s.servers(), "events"), want)
	consumer, err := sarama.NewConsumer(s.Clients.Addrs(), nil)
	must.NoError(t, err)
	defer consumer.Close()
	partition, err := consumer.ConsumePartition("events", 0, sarama.OffsetOldest)
	must.NoError(t, err)
	defer partition.Close()
	for next, ctx := int64(0), harness.Limited(t); next < max(int64(want), partition.HighWaterMarkOffset()); {
		select {
		case message := <-partition.Messages():
			next = message.Offset + 1
		case <-ctx.Done():
			t.Fatalf("sarama stands at offset %d of %d", next, partition.HighWaterMarkOffset())
		}
	}
}

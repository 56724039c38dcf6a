package main

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/checks/foreign"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// With default settings, a client notices a failover mostly by its own pauses between attempts. So
// --clients measures each client by itself. All clients work on one topic with a partition for each
// broker. A round's figure is the longest pause on the victim's partition.

const (
	clientsTopic      = "clients"
	clientsPartitions = 3
	clientsEvery      = 10 * time.Millisecond // one record to each partition at this pace
	// clientsRest is the quiet time before a fault. The settling before it moves leaders, and
	// franz-go asks for metadata at most every 5 s.
	clientsRest = 6 * time.Second
	// clientsSteady ends a round: records must flow again this long after the fault.
	clientsSteady = 1500 * time.Millisecond
)

//go:embed clients.py
var librdkafkaScript []byte

//go:embed clients.js
var kafkajsScript []byte

// The short timeouts of docs/clients.md. Those of the Go clients are in clients_go.go.
const (
	javaShort       = "request.timeout.ms=1500\nsocket.connection.setup.timeout.ms=1000\n"
	librdkafkaShort = `{"socket.timeout.ms": 1600, "request.timeout.ms": 1500, "socket.connection.setup.timeout.ms": 1000}`
	kafkajsShort    = `{"requestTimeout": 1500, "metadataMaxAge": 1000, "maxWaitTimeInMs": 500, "sessionTimeout": 6000, "heartbeatInterval": 1000}`
)

// runClient calls tick with the partition of each record that was acknowledged or read, until ctx ends.
type runClient func(ctx context.Context, bootstrap []string, tick func(partition int32)) error

// watchedClient is a client whose progress is measured.
type watchedClient struct {
	name string
	run  runClient

	progress [clientsPartitions]trial.Gap
	gaps     []time.Duration // of all rounds
	returns  []time.Duration // the same while the victim returns, and leads again
}

func (c *watchedClient) tick(partition int32) { c.progress[partition].Success(time.Now()) }

// await waits until the client has made progress on a partition after an instant.
func (c *watchedClient) await(ctx context.Context, partition int32, after time.Time) error {
	for !c.progress[partition].Since(after) {
		if err := fleet.Sleep(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("%s gets nowhere with partition %d: %w", c.name, partition, err)
		}
	}
	return nil
}

// theClients prepares a producer and a consumer of each project. The roles in short get short timeouts.
func theClients(dir string, complaints *os.File, short []string) ([]*watchedClient, error) {
	jars, jarsErr := foreign.Jars(foreign.Kafka39)
	python, pythonErr := foreign.PythonWith("confluent-kafka==2.16.1")
	modules, nodeErr := foreign.NodeWith("kafkajs@2.2.4")
	errs := []error{jarsErr, pythonErr, nodeErr}
	file := func(name, content string) string {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
		return filepath.Join(dir, name)
	}
	settings := func(role, usual, shortened string) string {
		if slices.Contains(short, role) {
			return shortened
		}
		return usual
	}
	java := func(class string, args ...string) runClient {
		return program(complaints, func(bootstrap string) []string {
			return append([]string{
				"java", "-Xmx256m", "-Dlog4j.configuration=file:" + filepath.Join(jars, "log4j.properties"), "-cp", filepath.Join(jars, "libs", "*"),
				"org.apache.kafka.tools." + class, "--bootstrap-server", bootstrap, "--topic", clientsTopic,
			}, args...)
		}, partitionsOfJSON)
	}
	script := func(role, shortened string, command ...string) runClient {
		return program(complaints, func(bootstrap string) []string {
			return append(command, role, bootstrap, clientsTopic, strconv.Itoa(clientsPartitions), settings(role, "{}", shortened))
		}, partitionOfLine)
	}
	librdkafka := []string{python, file("clients.py", string(librdkafkaScript))}
	kafkajs := []string{"env", "NODE_PATH=" + filepath.Join(modules, "node_modules"), "node", file("clients.js", string(kafkajsScript))}
	// VerifiableProducer turns retries off unless its properties set them.
	producing := file("producer.properties", "retries=2147483647\n"+settings("producer", "", javaShort))
	consuming := file("consumer.properties", settings("consumer", "", javaShort))
	rate := strconv.Itoa(int(time.Second/clientsEvery) * clientsPartitions)
	producers, consumers := slices.Contains(short, "producer"), slices.Contains(short, "consumer")
	return []*watchedClient{
		{name: "Java's producer", run: java("VerifiableProducer", "--producer.config", producing, "--throughput", rate, "--repeating-keys", "30")},
		{name: "Java's consumer", run: java("VerifiableConsumer", "--consumer.config", consuming, "--group-id", "java", "--enable-autocommit")},
		{name: "librdkafka's producer", run: script("producer", librdkafkaShort, librdkafka...)},
		{name: "librdkafka's consumer", run: script("consumer", librdkafkaShort, librdkafka...)},
		{name: "franz-go's producer", run: franzProducer(producers)},
		{name: "franz-go's consumer", run: franzConsumer(consumers)},
		{name: "sarama's producer", run: saramaProducer(producers)},
		{name: "sarama's consumer", run: saramaConsumer(consumers)},
		{name: "kafkajs's producer", run: script("producer", kafkajsShort, kafkajs...)},
		{name: "kafkajs's consumer", run: script("consumer", kafkajsShort, kafkajs...)},
	}, errors.Join(errs...)
}

// program runs a client that prints a line for its progress.
func program(complaints *os.File, command func(bootstrap string) []string, parse func(line []byte) []int32) runClient {
	return func(ctx context.Context, bootstrap []string, tick func(int32)) error {
		words := command(strings.Join(bootstrap, ","))
		process := exec.CommandContext(ctx, words[0], words[1:]...)
		process.Stderr = complaints
		output, err := process.StdoutPipe()
		if err != nil {
			return err
		}
		if err := process.Start(); err != nil {
			return err
		}
		for lines := bufio.NewScanner(output); lines.Scan(); {
			for _, partition := range parse(lines.Bytes()) {
				tick(partition)
			}
		}
		return process.Wait()
	}
}

func partitionOfLine(line []byte) []int32 {
	partition, err := strconv.Atoi(string(line))
	if err != nil {
		return nil
	}
	return []int32{int32(partition)}
}

// partitionsOfJSON parses a line printed by one of Kafka's verifiable clients.
func partitionsOfJSON(line []byte) (partitions []int32) {
	var event struct {
		Name       string
		Partition  int32
		Partitions []struct{ Partition int32 }
	}
	if json.Unmarshal(line, &event) != nil {
		return nil
	}
	switch event.Name {
	case "producer_send_success":
		return []int32{event.Partition}
	case "records_consumed":
		for _, part := range event.Partitions {
			partitions = append(partitions, part.Partition)
		}
	}
	return partitions
}

// measureClients strikes leaders while clients of other projects run, and prints a row for each
// client.
func measureClients(ctx context.Context, r *run, f fault, c cast, short []string) error {
	dir, err := r.folder("clients")
	if err != nil {
		return err
	}
	complaints, err := os.Create(filepath.Join(dir, "clients.log"))
	if err != nil {
		return err
	}
	defer func() { _ = complaints.Close() }()
	clients, err := theClients(dir, complaints, short)
	if err != nil {
		return err
	}
	t, err := c.open(ctx, dir, f.action.NeedsMachines(), zones{})
	if err != nil {
		return err
	}
	defer t.Close()
	if err := t.start(ctx, c, trial.LoadConfig{Partitions: clientsPartitions, Every: clientsEvery}); err != nil {
		return err
	}
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(t.Bootstrap()...), kgo.MetadataMinAge(clientsEvery))
	if err != nil {
		return err
	}
	defer admin.Close()
	if _, err := admin.CreateTopic(ctx, clientsPartitions, 3, map[string]*string{"min.insync.replicas": kadm.StringPtr("2")}, clientsTopic); err != nil {
		return err
	}
	stop := startClients(ctx, clients, t.Bootstrap())
	defer stop()
	_, err = t.rounds(ctx, c.count, func(ctx context.Context) error { return clientsRound(ctx, t, f, admin, clients) })
	fmt.Printf("  %s\n", c.title)
	for _, client := range clients {
		if len(client.gaps) > 0 {
			gap := summarise(client.gaps)
			fmt.Printf("    %-58s %8s %8s %8s %8s   at the return: at most %s\n",
				client.name, ms(gap.minimum), ms(gap.median), ms(gap.p99), ms(gap.maximum), ms(summarise(client.returns).maximum))
		}
	}
	return err
}

func clientsRound(ctx context.Context, t *testbed, f fault, admin *kadm.Client, clients []*watchedClient) error {
	victims, node, err := t.victims(ctx, f)
	if err != nil {
		return err
	}
	partition, err := ledBy(ctx, admin, node)
	if err != nil {
		return err
	}
	<-time.After(clientsRest)
	for _, client := range clients {
		if err := client.await(ctx, partition, time.Now()); err != nil {
			return err
		}
		client.progress[partition].Begin()
	}
	struck := time.Now()
	if err := t.Play(ctx, rig.On(f.action, victims...)); err != nil {
		return err
	}
	for _, client := range clients {
		if stuck := client.await(ctx, partition, struck.Add(clientsSteady)); stuck != nil {
			err = errors.Join(err, stuck)
		} else {
			client.gaps = append(client.gaps, client.progress[partition].Longest())
			client.progress[partition].Begin()
		}
	}
	if err := errors.Join(err, t.Play(ctx, rig.On(rig.Repair, victims...))); err != nil {
		return err
	}
	return measureReturn(ctx, t, partition, clients)
}

func measureReturn(ctx context.Context, t *testbed, partition int32, clients []*watchedClient) error {
	if err := t.Load.Settle(ctx); err != nil {
		return err
	}
	steady := time.Now().Add(clientsSteady)
	for _, client := range clients {
		if err := client.await(ctx, partition, steady); err != nil {
			return err
		}
		client.returns = append(client.returns, client.progress[partition].Longest())
	}
	return nil
}

// ledBy returns the partition of the clients' topic that a broker leads.
func ledBy(ctx context.Context, admin *kadm.Client, node *fleet.Node) (int32, error) {
	metadata, err := admin.Metadata(ctx, clientsTopic)
	if err != nil {
		return 0, err
	}
	for _, partition := range metadata.Topics[clientsTopic].Partitions {
		if partition.Leader == int32(node.ID) {
			return partition.Partition, nil
		}
	}
	return 0, fmt.Errorf("%s leads no partition of %s", node.Name, clientsTopic)
}

// startClients runs the clients until stop, which waits for their end.
func startClients(ctx context.Context, clients []*watchedClient, bootstrap []string) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var wait sync.WaitGroup
	for _, client := range clients {
		wait.Go(func() {
			if err := client.run(running, bootstrap, client.tick); err != nil && running.Err() == nil {
				fmt.Fprintf(os.Stderr, "%s ended: %v\n", client.name, err)
			}
		})
	}
	return func() {
		cancel()
		wait.Wait()
	}
}

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
)

// Clients shape their requests differently, which decides what they cost a broker. At full speed
// franz-go puts a batch of up to 1 MB for each partition that a broker leads into one request,
// Java's client one of 16 KiB for each, and librdkafka sends a request of up to 1 MB per partition.

// encodedClient sends requests encoded beforehand: the least work for a client, and the same
// bytes for every program.
const encodedClient = "encoded"

// sent is how many bytes of record values a client moved, and how long it took.
type sent struct {
	bytes int64
	took  time.Duration
}

// produce sends records with about that many bytes of values, and waits until all are acknowledged.
func (s *topicStream) produce(ctx context.Context, volume int64) (sent, error) {
	records := max(1, volume/int64(s.size))
	began := time.Now()
	var err error
	switch s.client {
	case encodedClient:
		return s.produceEncoded(ctx, volume)
	case "franz-go":
		err = s.produceFranz(ctx, records)
	case "librdkafka":
		err = s.produceKcat(ctx, records)
	case "java":
		return s.produceJava(ctx, records)
	default:
		return sent{}, fmt.Errorf("--client %s: choose encoded, franz-go, librdkafka or java", s.client)
	}
	return sent{records * int64(s.size), time.Since(began)}, err
}

// encodedRequests are one request for each partition, by leader.
type encodedRequests struct {
	frames map[int32][][]byte
	bytes  int64 // of values in each
}

func (s *topicStream) encode() (*encodedRequests, error) {
	codec, err := codecNamed(s.codecName)
	if err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(1, uint64(s.size)))
	encoded := &encodedRequests{frames: map[int32][][]byte{}}
	for leader, partitions := range s.leaders {
		for _, number := range partitions {
			batch, records, err := batchOf(random, s.size, s.options.batch, codec)
			if err != nil {
				return nil, err
			}
			encoded.bytes = int64(records * s.size)
			encoded.frames[leader] = append(encoded.frames[leader], produceFrame(s.topic, number, batch))
		}
	}
	return encoded, nil
}

func (s *topicStream) produceEncoded(ctx context.Context, volume int64) (sent, error) {
	began := time.Now()
	load := &producing{inFlight: s.options.inFlight, total: max(1, volume/s.encoded.bytes)}
	err := s.everyLeader(s.options.producers, func(conn net.Conn, leader int32) error { return load.run(ctx, conn, s.encoded.frames[leader]) })
	return sent{load.total * s.encoded.bytes, time.Since(began)}, err
}

// values are some megabytes of different values, which clients send repeatedly.
func (s *topicStream) values() [][]byte {
	random := rand.New(rand.NewPCG(1, uint64(s.size)))
	values := make([][]byte, 4<<20/s.size)
	for i := range values {
		values[i] = valueOf(random, s.size)
	}
	return values
}

// produceFranz sends with franz-go in this process. Its default of 10,000 buffered records would
// hold back small ones.
func (s *topicStream) produceFranz(ctx context.Context, records int64) error {
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.fleet.Bootstrap()...), kgo.DefaultProduceTopic(s.topic), kgo.ProducerBatchCompression(codecs[s.codecName]),
		kgo.MaxBufferedRecords(64<<20/s.size), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	var first sync.Once
	var failed error
	values := s.values()
	for i := range records {
		client.Produce(ctx, &kgo.Record{Value: values[i%int64(len(values))]}, func(_ *kgo.Record, err error) {
			if err != nil {
				first.Do(func() { failed = err })
			}
		})
	}
	return errors.Join(client.Flush(ctx), failed)
}

// produceKcat sends with kcat, which is librdkafka reading lines.
func (s *topicStream) produceKcat(ctx context.Context, records int64) error {
	lines := append(bytes.Join(s.values(), []byte{'\n'}), '\n')
	volume := records * int64(s.size+1)
	command := exec.CommandContext(ctx, "kcat", "-P", "-b", strings.Join(s.fleet.Bootstrap(), ","), "-t", s.topic, "-z", s.codecName, "-X", "acks=all")
	command.Stdin = io.LimitReader(&repeated{text: lines}, volume)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("kcat: %w\n%s", err, output)
	}
	return nil
}

// repeated is a reader that returns the same text without end.
type repeated struct {
	text []byte
	at   int
}

func (r *repeated) Read(p []byte) (int, error) {
	n := copy(p, r.text[r.at:])
	r.at = (r.at + n) % len(r.text)
	return n, nil
}

// produceJava sends with the class behind kafka-producer-perf-test. It returns the rate that the
// class prints, which leaves out the start of the JVM.
func (s *topicStream) produceJava(ctx context.Context, records int64) (sent, error) {
	kafka, err := foreign.Jars(foreign.Kafka39)
	if err != nil {
		return sent{}, err
	}
	payloads, err := os.CreateTemp("", "payloads")
	if err != nil {
		return sent{}, err
	}
	defer os.Remove(payloads.Name())
	_, err = payloads.Write(bytes.Join(s.values(), []byte{'\n'}))
	if err := errors.Join(err, payloads.Close()); err != nil {
		return sent{}, err
	}
	command := exec.CommandContext(ctx, "java", "-Xmx512m", "-cp", filepath.Join(kafka, "libs", "*"), "-Dlog4j.configuration=file:"+filepath.Join(kafka, "log4j.properties"),
		"org.apache.kafka.tools.ProducerPerformance", "--topic", s.topic, "--num-records", fmt.Sprint(records), "--throughput", "-1", "--payload-file", payloads.Name(),
		"--producer-props", "bootstrap.servers="+strings.Join(s.fleet.Bootstrap(), ","), "acks=all", "compression.type="+s.codecName)
	output, err := command.CombinedOutput()
	if err != nil {
		return sent{}, fmt.Errorf("kafka-producer-perf-test: %w\n%s", err, output)
	}
	reports := reportedRate.FindAllSubmatch(output, -1) // the last one is the summary
	if len(reports) == 0 {
		return sent{}, fmt.Errorf("kafka-producer-perf-test did not print a rate:\n%s", output)
	}
	rate, err := strconv.ParseFloat(string(reports[len(reports)-1][1]), 64)
	return sent{records * int64(s.size), time.Duration(float64(records) / rate * float64(time.Second))}, err
}

var reportedRate = regexp.MustCompile(`([0-9.]+) records/sec`)

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/tools/fleet"
)

// The costs of a large archive.

// countingBucket is an S3 server in memory, without multipart uploads and pages.
type countingBucket struct {
	storetest.Memory
	recordBytes atomic.Int64 // downloaded
	deniesLogs  atomic.Bool
}

func (b *countingBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, key := r.Context(), strings.TrimPrefix(r.URL.Path, "/bucket/")
	var err error
	switch isLog := strings.HasSuffix(key, ".log"); {
	case r.Method == http.MethodPut && isLog && b.deniesLogs.Load():
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	case r.Method == http.MethodPut:
		err = b.Put(ctx, key, r.ContentLength, r.Body)
	case r.Method == http.MethodDelete:
		if err = b.Delete(ctx, key); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case key == "":
		b.list(w, r)
	default:
		var data []byte
		var first, last int64
		if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err == nil && isLog {
			b.recordBytes.Add(last + 1 - first)
		}
		if data, err = b.Get(ctx, key, math.MaxInt64); err == nil {
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
		}
	}
	if err != nil {
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	}
}

func (b *countingBucket) list(w io.Writer, r *http.Request) {
	list, entry := b.List, "<Contents><Key>%s</Key></Contents>"
	if r.FormValue("delimiter") != "" {
		list, entry = b.Folders, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>"
	}
	names, _ := list(r.Context(), r.FormValue("prefix")) // it fails only when the client has gone
	fmt.Fprint(w, "<ListBucketResult>")
	for _, name := range names {
		fmt.Fprintf(w, entry, name)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// withBucket runs a broker that compresses its copies.
func (t *tierRun) withBucket(ctx context.Context, measure func(*tierCluster, *countingBucket) error) error {
	bucket := new(countingBucket)
	server := httptest.NewServer(bucket)
	defer server.Close()
	settings := foreign.BucketTier(objectstore.S3Config{
		Bucket: "bucket", Region: "us-east-1", Endpoint: server.URL, Keys: objectstore.Keys{ID: "bench", Secret: "bench"},
	})
	settings["remote.log.manager.task.interval.ms"], settings["rsm.config.compression.enabled"] = "1000", "true"
	settings["rsm.config.storage.s3.multipart.upload.part.size"] = fmt.Sprint(32 << 20)
	return t.with(ctx, t.programs[0], 1, func(string) map[string]string { return settings },
		func(c *tierCluster) error { return measure(c, bucket) })
}

// inventedSegment returns the copy of a segment with one offset.
func inventedSegment(partition int32, offset int64) catalog.Segment {
	s := catalog.Segment{
		Partition: catalog.Partition{Topic: "payments", TopicID: cluster.TopicID{1}, Index: partition},
		First:     offset, Last: offset, MaxTimestamp: time.Now().UnixMilli(), Epochs: []catalog.Epoch{{StartOffset: offset}},
	}
	binary.BigEndian.PutUint64(s.ID[:], uint64(offset))
	return s
}

func (t *tierRun) startWithLargeCatalog(ctx context.Context) error {
	const partitions, segments = 300, 10_000
	fmt.Printf("%d segments of other brokers\n", partitions*segments)
	return t.withOurs(ctx, 1, func(c *tierCluster) error {
		s, err := c.topic(ctx, 1, 1, 256, 1)
		if err == nil {
			err = s.tier(ctx, 0)
		}
		for partition := int32(0); partition < partitions && err == nil; partition++ {
			var events []*kgo.Record
			for offset := range int64(segments) {
				for _, event := range new(catalog.Copies).Revival(inventedSegment(partition, offset)) {
					events = append(events, &kgo.Record{Topic: cluster.RemoteMetadataTopic, Value: event.Encode()})
				}
			}
			err = s.admin.ProduceSync(ctx, events...).FirstErr()
		}
		var took, memory pair
		for node := c.Brokers[0]; len(took[0]) < t.repeat && err == nil; {
			peak, peakErr := statusFigure(node.Process().PID(), "VmHWM")
			stopErr, began := node.Stop(ctx), time.Now()
			err = errors.Join(peakErr, stopErr, node.Start(ctx), s.awaitCatalog(ctx, node, 1))
			took.add(0, time.Since(began).Seconds())
			memory.add(0, float64(peak)/1024)
		}
		if err == nil {
			took.print("a start, until remote records are known, s", "")
			pair{{slices.Max(memory[0])}}.print("most memory of the broker, MiB", "")
		}
		return err
	})
}

func (t *tierRun) replaySlowly(ctx context.Context) error {
	const consumers, eachMiB, workPerMiB = 40, 12, 1500 * time.Millisecond
	fmt.Printf("%d consumers of compressed segments, which need %v for a MiB\n", consumers, workPerMiB)
	return t.withBucket(ctx, func(c *tierCluster, bucket *countingBucket) error {
		s, err := c.topic(ctx, consumers, 1, 256, consumers*eachMiB)
		if err != nil {
			return err
		}
		ends, err := kadm.NewClient(s.admin).ListEndOffsets(ctx, s.topic)
		if err = errors.Join(err, s.tier(ctx, 0)); err != nil {
			return err
		}
		err = inParallel(consumers, func(i int) error {
			reader := consuming{
				topic: s.topic, partitionMax: 1 << 20, partitions: []int32{int32(i)}, next: []int64{0}, end: []int64{ends[s.topic][int32(i)].Offset},
				arrived: func(int64) { time.Sleep(workPerMiB * time.Duration(t.batch) >> 20) },
			}
			return s.connected(c.Brokers[0], func(conn net.Conn) error { return reader.run(ctx, conn) })
		})
		if err != nil {
			return err
		}
		stored := 0
		for key, data := range bucket.Objects() {
			if strings.HasSuffix(key, ".log") {
				stored += len(data)
			}
		}
		pair{{float64(bucket.recordBytes.Load()) / 1e6}, {float64(stored) / 1e6}}.print("downloaded, MB", "stored")
		return nil
	})
}

func (t *tierRun) denyUploads(ctx context.Context) error {
	fmt.Println("one partition whose uploads are denied")
	return t.withBucket(ctx, func(c *tierCluster, bucket *countingBucket) error {
		bucket.deniesLogs.Store(true)
		s, err := c.topic(ctx, 1, 1, 1, 2)
		if err != nil {
			return err
		}
		client := kadm.NewClient(s.admin)
		_, err = client.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}}, s.topic)
		var events pair
		for _, side := range []int{1, 0} {
			err = errors.Join(err, fleet.Sleep(ctx, 20*time.Second))
			ends, endsErr := client.ListEndOffsets(ctx, cluster.RemoteMetadataTopic)
			if err = errors.Join(err, endsErr, ends.Error()); err != nil {
				return err
			}
			events.add(side, float64(ends[cluster.RemoteMetadataTopic][0].Offset))
		}
		events.print("records of the catalog after 40 s", "after 20 s")
		return nil
	})
}

func (t *tierRun) restoreMany(ctx context.Context) error {
	fmt.Printf("a restore of %d segments\n", remoteSegments)
	return t.withBucket(ctx, func(c *tierCluster, bucket *countingBucket) error {
		indexes := archive.Indexes{archive.LeaderEpochs: []byte("0\n1\n0 0\n"), archive.ProducerSnapshot: new(producers.Table).Snapshot()}
		for offset := range int64(remoteSegments) {
			s, batch := inventedSegment(0, offset), record.Placeholder(cluster.Offset(offset), 0)
			s.Size = int32(len(batch))
			if _, err := archive.Plain(bucket).Put(ctx, s, bytes.NewReader(batch), indexes); err != nil {
				return err
			}
		}
		program, began := t.programs[0].Command("broker", "")[0], time.Now()
		if output, err := exec.CommandContext(ctx, program, "tier", "restore", "payments", "--cluster", c.Brokers[0].Addr).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		pair{{time.Since(began).Seconds()}}.print("until it serves, s", "")
		pair{{float64(bucket.recordBytes.Load())}}.print("downloaded bytes of records", "")
		return nil
	})
}

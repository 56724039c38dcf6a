package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/platform/objectstore"
)

// slowBucket answers the reads of S3 from a directory, late.
type slowBucket struct {
	dir  string
	rate atomic.Int64 // MB/s of one call; 0: no limit
}

func (b *slowBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	delay := 30 * time.Millisecond
	var first, last int64
	if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err == nil && b.rate.Load() > 0 {
		delay += time.Duration((last-first)/b.rate.Load()) * time.Microsecond
	}
	time.Sleep(delay)
	http.StripPrefix("/bucket", http.FileServer(http.Dir(b.dir))).ServeHTTP(w, r)
}

// download reads all segments with the defaults of Amazon's command line, and drops them. It returns MB/s.
func (b *slowBucket) download(ctx context.Context, bucket objectstore.S3Config) (float64, error) {
	const calls, partBytes = 10, 8 << 20
	store, storeErr := objectstore.NewS3(bucket)
	keys, err := fs.Glob(os.DirFS(b.dir), "*/*/*.log")
	if err = errors.Join(err, storeErr); err != nil {
		return 0, err
	}
	var parts []func(buffer []byte) error
	var total int64
	for _, key := range keys {
		info, err := os.Stat(filepath.Join(b.dir, key))
		if err != nil {
			return 0, err
		}
		total += info.Size()
		for at := int64(0); at < info.Size(); at += partBytes {
			parts = append(parts, func(buffer []byte) error { return store.ReadAt(ctx, key, buffer[:min(partBytes, info.Size()-at)], at) })
		}
	}
	began := time.Now()
	err = inParallel(calls, func(i int) (err error) {
		for buffer := make([]byte, partBytes); i < len(parts) && err == nil; i += calls {
			err = parts[i](buffer)
		}
		return err
	})
	return megabytesPerSecond(total, time.Since(began)), err
}

// readBucket lets a broker tier into a directory, and then read it as a slow bucket.
func (t *tierRun) readBucket(ctx context.Context) error {
	fmt.Println("one partition in a bucket with 30 ms for each call")
	return t.withOurs(ctx, 1, func(c *tierCluster) error {
		slow := &slowBucket{dir: c.store}
		server := httptest.NewServer(slow)
		defer server.Close()
		bucket := objectstore.S3Config{Bucket: "bucket", Region: "us-east-1", Endpoint: server.URL, Keys: objectstore.Keys{ID: "bench", Secret: "bench"}}
		s, err := c.remoteTopic(ctx, 1)
		for key, value := range foreign.BucketTier(bucket) {
			err = errors.Join(err, c.Brokers[0].Set(key, value))
		}
		if err != nil {
			return err
		}
		for _, row := range []struct {
			name string
			rate int64
		}{{"a consumer, MB/s", 0}, {"the same with 100 MB/s for each call", 100}} {
			slow.rate.Store(row.rate)
			var rates pair
			for range t.repeat {
				if err := s.restart(ctx); err != nil {
					return err
				}
				read, readErr := s.consume(ctx)
				plain, err := slow.download(ctx, bucket)
				if err = errors.Join(err, readErr); err != nil {
					return err
				}
				rates.add(0, megabytesPerSecond(read.bytes, read.took))
				rates.add(1, plain)
			}
			rates.print(row.name, "10 downloads of 8 MiB")
		}
		return s.readInCrowd(ctx)
	})
}

// restart empties the brokers' memory.
func (s *topicStream) restart(ctx context.Context) error {
	if err := errors.Join(s.fleet.Brokers.Stop(ctx), s.fleet.Brokers.Start(ctx)); err != nil {
		return err
	}
	return s.awaitInSync(ctx, s.replicas)
}

// readInCrowd prints how a broker's memory grows while many consumers read, each at another place.
func (s *topicStream) readInCrowd(ctx context.Context) error {
	const readers, boundMiB = 200, 256
	if err := s.restart(ctx); err != nil {
		return err
	}
	node, records := s.fleet.Brokers[0], s.stored/int64(s.size)
	before, beforeErr := statusFigure(node.Process().PID(), "VmRSS")
	each, began := records/50, time.Now()
	err := inParallel(readers, func(i int) error {
		from := (records - each) * int64(i) / readers
		return s.connected(node, func(conn net.Conn) error { return s.readRange(ctx, conn, from, from+each) })
	})
	rate := megabytesPerSecond(readers*each*int64(s.size), time.Since(began))
	peak, peakErr := statusFigure(node.Process().PID(), "VmHWM")
	if err = errors.Join(err, beforeErr, peakErr); err == nil {
		pair{{float64(peak-before) / 1024}, {boundMiB}}.print(fmt.Sprintf("%d consumers (%.0f MB/s), MiB more memory", readers, rate), "the key's default")
	}
	return err
}

// readRange reads records of partition 0.
func (s *topicStream) readRange(ctx context.Context, conn net.Conn, from, before int64) error {
	c := consuming{topic: s.topic, partitionMax: 1 << 20, partitions: []int32{0}, next: []int64{from}, end: []int64{before}}
	return c.run(ctx, conn)
}

func (t *tierRun) readDirectory(ctx context.Context) (err error) {
	fmt.Println("12 partitions in a directory of LocalTieredStorage")
	var plugin string
	if t.run.peer() != nil {
		if plugin, err = foreign.Jars(foreign.StorageTests); err != nil {
			return err
		}
	}
	settings := func(store string) map[string]string { return foreign.LocalTierFrom(plugin, store) }
	var rates, costs pair
	for side, program := range t.programs {
		err := t.with(ctx, program, 1, settings, func(c *tierCluster) error {
			s, err := c.remoteTopic(ctx, 12)
			const warmUps = 2
			for round := -warmUps; round < t.repeat && err == nil; round++ {
				var cpu, wall time.Duration
				if cpu, wall, err = costOf(c.Fleet, func() error { _, err := s.consume(ctx); return err }); round >= 0 {
					rates.add(side, megabytesPerSecond(s.stored, wall))
					costs.add(side, perGiB(cpu, s.stored))
				}
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", program.Name, err)
		}
	}
	rates.print("a consumer, MB/s", "Apache Kafka")
	costs.print("CPU s per GiB", "Apache Kafka")
	return nil
}

package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"understudy/internal/platform/vfs"
)

// The floor's rounds of fsyncs are those of a broker.
const (
	floorRound    = 700 * time.Millisecond
	floorTogether = 32
)

// fileFloor appends each batch to a file for each replica. It has no sockets.
type fileFloor struct {
	files   []floorFile
	durable bool // an append waits for its fsyncs
	turn    atomic.Int64
}

type floorFile struct {
	vfs.File
	dirty atomic.Bool
	size  atomic.Int64 // kept by a relay
}

// open gives each file a folder, as a log has.
func (f *fileFloor) open(dir string, partitions int) (err error) {
	f.files = make([]floorFile, partitions*flushReplicas)
	for i := 0; i < len(f.files) && err == nil; i++ {
		folder := filepath.Join(dir, fmt.Sprint(i%flushReplicas), fmt.Sprint(i))
		if err = os.MkdirAll(folder, 0o755); err == nil {
			f.files[i].File, err = vfs.OS().Create(filepath.Join(folder, "0.log"))
		}
	}
	return err
}

func (f *fileFloor) close() {
	for i := range f.files {
		if file := f.files[i].File; file != nil {
			file.Close()
		}
	}
}

func (f *fileFloor) store(data []byte) error {
	first := int(f.turn.Add(flushReplicas)) % len(f.files)
	return inParallel(flushReplicas, func(replica int) error {
		file := &f.files[first+replica]
		_, err := file.Write(data)
		if file.dirty.Store(true); f.durable {
			err = errors.Join(err, file.Sync())
		}
		return err
	})
}

// syncInRounds fsyncs the files that have changed, in the background.
func (f *fileFloor) syncInRounds(together int) (stop func() error) {
	var stopped atomic.Bool
	result := make(chan error)
	go func() {
		var group errgroup.Group
		group.SetLimit(together)
		for rounds := time.Tick(floorRound); !stopped.Load(); <-rounds {
			for i := range f.files {
				if f.files[i].dirty.Swap(false) {
					group.Go(f.files[i].Sync)
				}
			}
		}
		result <- group.Wait()
	}()
	return func() error { stopped.Store(true); return <-result }
}

// row keeps as many batches in flight as the producers of brokers do.
func (f *fileFloor) row(name, dir string, o *flushOptions) *flushRow {
	batch, inFlight := make([]byte, max(o.batch, diskRecordBytes)), flushReplicas*o.producers*o.inFlight
	rand.Read(batch)                       // a virtual disk may skip zeros
	slots := make(chan struct{}, inFlight) // a slow disk must not cost thousands of threads
	return &flushRow{
		name: name, segments: filepath.Join(dir, "*", "*", "*.log"),
		used: func() (time.Duration, error) { return processorTime(os.Getpid()) },
		write: func(volume int64) (sent, error) {
			var begun atomic.Int64
			began := time.Now()
			err := inParallel(inFlight, func(int) (err error) {
				for err == nil && begun.Add(int64(len(batch))) <= volume {
					err = f.store(batch)
				}
				return err
			})
			return sent{volume, time.Since(began)}, err
		},
		send: func(done func(error)) {
			slots <- struct{}{}
			go func() { done(f.store(batch[:diskRecordBytes])); <-slots }()
		},
	}
}

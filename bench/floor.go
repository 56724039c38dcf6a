package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/socket"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

// The floor is the cost of a program that only makes the system calls, with a goroutine for each
// connection. It separates the cost of the machine from that of the server.

// The first byte of a frame chooses the floor's work.
const (
	floorAppend  = 0 // as in a Produce request: compute the CRC-32C, append to a file, acknowledge
	floorEcho    = 1 // answer with the frame
	floorPublish = 2 // the same, after sending it to all subscribers
	floorFollow  = 3 // subscribe and answer
	floorNothing = 4 // what a subscriber sends to ask for more
)

func floorCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "floor-server DIR",
		Hidden: true, // withFloor runs it as a process of its own
		Args:   cobra.ExactArgs(1),
		RunE:   func(_ *cobra.Command, args []string) error { return serveFloor(args[0]) },
	}
}

type floorServer struct {
	files [streamPartitions]*os.File

	mu          sync.Mutex
	subscribers []net.Conn
}

func serveFloor(dir string) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	var s floorServer
	for i := range s.files {
		if s.files[i], err = os.Create(filepath.Join(dir, fmt.Sprint(i))); err != nil {
			return err
		}
	}
	fmt.Printf("%s floor=%s\n", fleet.ReadyPrefix, listener.Addr())
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go s.serve(socket.Quiet(conn))
	}
}

// serve closes the connection after an error, which fails the measurement.
func (s *floorServer) serve(conn net.Conn) {
	defer conn.Close()
	acknowledgement := sized((&kmsg.ProduceResponse{Version: rawProduceVersion}).AppendTo(make([]byte, 5)))
	reader, table := bufio.NewReader(conn), crc32.MakeTable(crc32.Castagnoli)
	var frame, echo []byte
	var err error
	for i := 0; err == nil; i++ {
		if frame, err = readAnswer(reader, frame); err != nil || frame[0] == floorNothing {
			continue
		}
		if frame[0] == floorAppend {
			binary.BigEndian.PutUint32(acknowledgement[4:], crc32.Checksum(frame, table))
			if _, err = s.files[i%len(s.files)].Write(frame); err == nil {
				_, err = conn.Write(acknowledgement)
			}
			continue
		}
		echo = append(binary.BigEndian.AppendUint32(echo[:0], uint32(len(frame))), frame...)
		if frame[0] != floorEcho {
			s.publishOrFollow(conn, echo)
		}
		_, err = conn.Write(echo)
	}
}

func (s *floorServer) publishOrFollow(conn net.Conn, frame []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if frame[4] == floorFollow {
		s.subscribers = append(s.subscribers, conn)
		return
	}
	for _, subscriber := range s.subscribers {
		_, _ = subscriber.Write(frame) // its own goroutine finds the error, too
	}
}

// floor is a running floorServer.
type floor struct{ *fleet.Process }

func withFloor(ctx context.Context, dir string, use func(floor) error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if dir, err = os.MkdirTemp(dir, "floor"); err != nil {
		return err
	}
	process, err := fleet.Start(ctx, fleet.ProcessSpec{Name: "floor", Command: []string{self, "floor-server", dir}})
	if err != nil {
		return err
	}
	err = use(floor{process})
	process.Kill()
	return errors.Join(err, os.RemoveAll(dir))
}

func (f floor) used() (time.Duration, error) { return processorTime(f.PID()) }

// connect opens connections. They end with the floor.
func (f floor) connect(count int) ([]*rawSession, error) {
	sessions := make([]*rawSession, count)
	return sessions, eachBusily(count, func(i int) error {
		conn, err := net.Dial("tcp", f.Field("floor"))
		sessions[i] = &rawSession{conn: conn, reader: bufio.NewReader(conn)}
		return err
	})
}

// subscribe opens a connection for a publisher, and some for its subscribers.
func (f floor) subscribe(count int) (publisher *rawSession, subscribers []*rawSession, err error) {
	all, err := f.connect(1 + count)
	if err != nil {
		return nil, nil, err
	}
	return all[0], all[1:], eachBusily(count, func(i int) error { return all[1+i].do(floorFrame(floorFollow, 0)) })
}

// floorFrame returns a frame that also is a reply of ZooKeeper without an error.
func floorFrame(work byte, size int) []byte {
	const header = 16
	return sized(append([]byte{work}, make([]byte, header-1+size)...))
}

// produce adds a measurement with the requests of the client encoded.
func (f floor) produce(ctx context.Context, options *streamOptions, to *figures) error {
	size := options.sizes[0]
	batch, records, err := batchOf(rand.New(rand.NewPCG(1, 1)), size, options.batch, record.None)
	if err != nil {
		return err
	}
	sessions, err := f.connect(options.producers)
	if err != nil {
		return err
	}
	if err := settleMachine(options.volume << 20); err != nil {
		return err
	}
	frames := [][]byte{produceFrame("floor", 0, batch)}
	load := &producing{inFlight: options.inFlight, total: max(1, options.volume<<20/int64(records*size))}
	cpu, wall, err := costBy(f.used, func() error {
		return inParallel(len(sessions), func(i int) error { return load.run(ctx, sessions[i].conn, frames) })
	})
	bytes := load.total * int64(records*size)
	to.add(perGiB(cpu, bytes), megabytesPerSecond(bytes, wall))
	return err
}

// measureDisk appends to several files in parallel, as a broker does to partitions, and syncs each
// write. It returns syncs and megabytes per second.
func measureDisk(dir string, files, size int, during time.Duration) (syncs, rate float64, err error) {
	dir, err = os.MkdirTemp(dir, "disk")
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var count atomic.Int64
	began := time.Now()
	err = inParallel(files, func(i int) (err error) {
		for err == nil && time.Since(began) < during {
			err = appendAndSync(filepath.Join(dir, fmt.Sprint(i)), size, began.Add(during), &count)
		}
		return err
	})
	wall := time.Since(began)
	return float64(count.Load()) / wall.Seconds(), megabytesPerSecond(count.Load()*int64(size), wall), err
}

// diskFileBytes is the size of a file that a long measurement deletes to make room.
const diskFileBytes = 256 << 20

func appendAndSync(path string, size int, end time.Time, count *atomic.Int64) error {
	file, err := vfs.OS().Create(path)
	if err != nil {
		return err
	}
	data := make([]byte, size)
	for written := 0; err == nil && written < diskFileBytes && time.Now().Before(end); written += size {
		if _, err = file.Write(data); err == nil {
			err = file.Sync() // fdatasync, where there is one
			count.Add(1)
		}
	}
	return errors.Join(err, file.Close(), os.Remove(path))
}

// measureCreation returns how long it takes just to create the directories and empty files of that
// many partitions. This can be slow: when ext4 looks for a new inode, it passes over each one freed
// in the last minutes.
func measureCreation(dir string, partitions int) (time.Duration, error) {
	began := time.Now()
	for i := range partitions {
		partition := filepath.Join(dir, "creation", fmt.Sprint("idle-", i))
		if err := os.MkdirAll(partition, 0o755); err != nil {
			return 0, err
		}
		for _, name := range []string{"00000000000000000000.log", "00000000000000000000.index", "00000000000000000000.timeindex", "partition.metadata"} {
			if err := os.WriteFile(filepath.Join(partition, name), nil, 0o666); err != nil {
				return 0, err
			}
		}
	}
	return time.Since(began), nil
}

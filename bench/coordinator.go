package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/spf13/cobra"

	"understudy/internal/coordination/jute"
	"understudy/internal/tools/fleet"
)

type coordinatorOptions struct {
	runOptions
	members      []int
	sessions     []int
	inFlight     int           // over all sessions
	during       time.Duration // of each row
	only         []string
	client       string
	idle, znodes int
}

func coordinatorCommand() *cobra.Command {
	var options coordinatorOptions
	cmd := benchmark("coordinator", "Measure the coordinators' CPU time for each operation, and their memory for sessions and znodes", &options.runOptions, options.run)
	cmd.Flags().IntSliceVar(&options.members, "members", []int{1, 3}, "members of the ensemble")
	cmd.Flags().IntSliceVar(&options.sessions, "sessions", []int{1, 64}, "client sessions, spread over the members")
	cmd.Flags().IntVar(&options.inFlight, "in-flight", 128, "requests without an answer, over all sessions")
	cmd.Flags().StringVar(&options.client, "client", "go-zookeeper", "go-zookeeper, or encoded: requests encoded beforehand, which leave together")
	cmd.Flags().DurationVar(&options.during, "during", 4*time.Second, "how long each row is measured")
	cmd.Flags().StringSliceVar(&options.only, "only", []string{"operations", "sessions", "znodes"}, "the tables to measure")
	cmd.Flags().IntVar(&options.idle, "idle", 10_000, "sessions of the table sessions, which then watch one znode")
	cmd.Flags().IntVar(&options.znodes, "znodes", 1_000_000, "znodes of the table znodes")
	options.register(cmd)
	cmd.PreRunE = requirePositive("members", "sessions", "in-flight", "during", "idle", "znodes")
	return cmd
}

// znodeBytes is the size of the data written and read.
const znodeBytes = 100

func (o *coordinatorOptions) run(ctx context.Context, r *run) error {
	for _, table := range o.only {
		var err error
		switch table {
		case "operations":
			err = measureOperations(ctx, r, o)
		case "sessions":
			err = compareSingleServers(ctx, r, fmt.Sprint(o.idle, " sessions"), func(s *singleServer) error { return s.measureSessions(o.idle) })
			if err == nil {
				err = withFloor(ctx, r.dir, func(f floor) error { return watchOnFloor(f, o.idle) })
			}
		case "znodes":
			err = compareSingleServers(ctx, r, fmt.Sprintf("%d znodes of %d B", o.znodes, znodeBytes), func(s *singleServer) error { return s.measureZnodes(ctx, o.znodes) })
		default:
			err = fmt.Errorf("there is no table %q", table)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func measureOperations(ctx context.Context, r *run, options *coordinatorOptions) error {
	fmt.Printf("client %s, %d B of data, %d requests in flight over all sessions (rounded down to equal shares, at least 1 each), %v per row; CPU is user and system time of all members;\n", options.client, znodeBytes, options.inFlight, options.during)
	fmt.Printf("durability: every write fsynced by a majority (both programs' default)\n\n")
	fmt.Printf("%-56s %12s %22s %16s\n", "operation, members, sessions", "CPU µs each", "ops per CPU second", "ops per second")
	if err := withFloor(ctx, r.dir, func(f floor) error { return echoOnFloor(ctx, f, options) }); err != nil {
		return err
	}
	for _, members := range options.members {
		err := r.each("coordinator", func(dir string, program *fleet.Program) error {
			return withFleet(ctx, fleetOptions(dir, program, members, fleet.NoBrokers), func(f *fleet.Fleet) error {
				return coordinateOn(ctx, options, f, program)
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func coordinateOn(ctx context.Context, options *coordinatorOptions, f *fleet.Fleet, program *fleet.Program) error {
	name := "Apache ZooKeeper"
	if program.Name == "understudy" {
		name = program.Name
	}
	for _, count := range options.sessions {
		load, err := connectLoad(f, options.client, count)
		if err != nil {
			return err
		}
		for _, operation := range []string{"setData", "getData", "create"} {
			row := fmt.Sprintf("%s, %d, %d, %s", operation, len(f.Members), count, name)
			if err := warm(f, func() error {
				_, err := load.run(ctx, operation, options.during/2, options.inFlight)
				return err
			}); err != nil {
				return err
			}
			if err := options.measure(ctx, row, clockOf(f), load, operation); err != nil {
				return err
			}
		}
		load.close()
	}
	return nil
}

// echoOnFloor sends each request by a write of its own, as go-zookeeper does.
func echoOnFloor(ctx context.Context, f floor, options *coordinatorOptions) error {
	sessions, err := f.connect(slices.Max(options.sessions))
	if err != nil {
		return err
	}
	var load sessionLoad
	for _, s := range sessions {
		s.unbuffered = options.client != encodedClient
		load = append(load, s)
	}
	return options.measure(ctx, fmt.Sprintf("echo, 1, %d, sockets alone", len(load)), f.used, load, "echo")
}

// measure prints the row of an operation.
func (o *coordinatorOptions) measure(ctx context.Context, row string, used clock, load sessionLoad, operation string) error {
	var done int64
	cpu, wall, err := costBy(used, func() (err error) {
		done, err = load.run(ctx, operation, o.during, o.inFlight)
		return err
	})
	if err != nil {
		return err
	}
	count := float64(done)
	fmt.Printf("%-56s %12.1f %22.0f %16.0f\n", row, float64(cpu.Microseconds())/count, count/cpu.Seconds(), count/wall.Seconds())
	return nil
}

// sessionLoad is a set of sessions, each with a znode of its own.
type sessionLoad []interface {
	// repeat carries out an operation while more returns true.
	repeat(ctx context.Context, operation string, inFlight int, more func() bool) error
	close()
}

// librarySession is a session of go-zookeeper, with a goroutine for each request in flight.
type librarySession struct {
	conn *zk.Conn
	path string
}

func connectLibrary(addr, path string) (librarySession, error) {
	conn, _, err := zk.Connect([]string{addr}, time.Minute, zk.WithLogger(log.New(io.Discard, "", 0)))
	if err == nil {
		_, err = conn.Create(path, make([]byte, znodeBytes), zk.FlagPersistent, zk.WorldACL(zk.PermAll))
	}
	return librarySession{conn, path}, err
}

func (s librarySession) close() { s.conn.Close() }

func (s librarySession) repeat(ctx context.Context, operation string, inFlight int, more func() bool) error {
	data := make([]byte, znodeBytes)
	return inParallel(inFlight, func(int) (err error) {
		for err == nil && ctx.Err() == nil && more() {
			switch operation {
			case "create":
				_, err = s.conn.Create(s.path+"/n", data, zk.FlagSequence, zk.WorldACL(zk.PermAll))
			case "setData":
				_, err = s.conn.Set(s.path, data, -1)
			default:
				_, _, err = s.conn.Get(s.path)
			}
		}
		return errors.Join(err, ctx.Err())
	})
}

// rawSession is a connection with a session that sends one request repeatedly, encoded beforehand.
// A normal client would take more processor time than the servers that are measured.
type rawSession struct {
	conn       net.Conn
	reader     *bufio.Reader
	buffer     []byte
	path       string
	unbuffered bool // each request is a write
}

func connectLoad(f *fleet.Fleet, client string, count int) (load sessionLoad, err error) {
	load = make(sessionLoad, count)
	for i := 0; i < count && err == nil; i++ {
		addr, path := f.Members[i%len(f.Members)].Addr, fmt.Sprintf("/bench-%d-%d", count, i)
		switch client {
		case encodedClient:
			load[i], err = connectSession(addr, path)
		case "go-zookeeper":
			load[i], err = connectLibrary(addr, path)
		default:
			err = fmt.Errorf("--client %s: choose go-zookeeper or encoded", client)
		}
	}
	return load, err
}

// connectSession opens a session and creates its znode.
func connectSession(addr, path string) (*rawSession, error) {
	s, err := openSession(addr, path, 64<<10)
	if err != nil {
		return nil, err
	}
	if err := s.do(createRequest(path, jute.FlagPersistent)); err != nil {
		return nil, errors.Join(err, s.conn.Close())
	}
	return s, nil
}

func openSession(addr, path string, bufferBytes int) (*rawSession, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	s := &rawSession{conn: conn, reader: bufio.NewReaderSize(conn, bufferBytes), path: path}
	connect := jute.ConnectRequest{TimeoutMs: longSessionMs, Password: make([]byte, 16), HasReadOnly: true}
	if err := s.exchange(connect.Append(nil)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return s, nil
}

// longSessionMs outlasts a measurement, if the server allows it.
const longSessionMs = 30 * 60 * 1000

func createRequest(path string, flags jute.CreateFlags) []byte {
	create := jute.CreateRequest{Path: path, Data: make([]byte, znodeBytes), ACL: jute.OpenACL, Flags: flags}
	header := jute.RequestHeader{Xid: 1, Type: jute.OpCreate}
	return sized(create.Append(header.Append(nil)))
}

// do sends one request, which begins with its size, and returns the error in the reply.
func (s *rawSession) do(request []byte) error {
	if _, err := s.conn.Write(request); err != nil {
		return err
	}
	return s.readReply()
}

// exchange sends one request and reads its answer.
func (s *rawSession) exchange(request []byte) error {
	if _, err := s.conn.Write(sized(request)); err != nil {
		return err
	}
	var err error
	s.buffer, err = readAnswer(s.reader, s.buffer)
	return err
}

func sized(request []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)
}

func replyError(reply []byte) error {
	decoder := jute.NewDecoder(reply)
	var header jute.ReplyHeader
	header.Decode(&decoder)
	if err := decoder.Err(); err != nil {
		return err
	}
	if header.Err != jute.OK {
		return header.Err
	}
	return nil
}

func (l sessionLoad) close() {
	for _, s := range l {
		s.close()
	}
}

// run carries out operations over all sessions for a time, and counts them.
func (l sessionLoad) run(ctx context.Context, operation string, during time.Duration, inFlight int) (int64, error) {
	var started atomic.Int64
	end := time.Now().Add(during)
	err := inParallel(len(l), func(i int) error {
		return l[i].repeat(ctx, operation, max(1, inFlight/len(l)), func() bool {
			count := started.Add(1)
			return count%16 != 0 || time.Now().Before(end)
		})
	})
	return started.Load(), err
}

func (s *rawSession) close() { s.conn.Close() }

func (s *rawSession) request(operation string) []byte {
	header := jute.RequestHeader{Xid: 2, Type: jute.OpGetData}
	switch operation {
	case "create":
		return createRequest(s.path+"/n", jute.FlagPersistentSequential)
	case "echo":
		return floorFrame(floorEcho, znodeBytes)
	case "ping":
		return sized((&jute.RequestHeader{Xid: jute.XidPing, Type: jute.OpPing}).Append(nil))
	case "watch":
		return sized(jute.AppendBool(jute.AppendString(header.Append(nil), s.path), true))
	case "setData":
		header.Type = jute.OpSetData
		request := jute.SetDataRequest{Path: s.path, Data: bytes.Repeat([]byte{'x'}, znodeBytes), Version: -1}
		return sized(request.Append(header.Append(nil)))
	}
	return sized(append(jute.AppendString(header.Append(nil), s.path), 0)) // no watch
}

// repeat sends requests that may leave together in one write.
func (s *rawSession) repeat(ctx context.Context, operation string, inFlight int, more func() bool) error {
	request := s.request(operation)
	defer context.AfterFunc(ctx, func() { s.conn.Close() })()
	due := make(chan struct{}, inFlight)
	var reading sync.WaitGroup
	var readErr error
	reading.Go(func() {
		for range due {
			if readErr = s.readReply(); readErr != nil {
				s.conn.Close()
				for range due {
				}
			}
		}
	})
	writer := bufio.NewWriterSize(s.conn, 64<<10)
	var writeErr error
	for writeErr == nil && more() {
		select {
		case due <- struct{}{}:
		default:
			writeErr = writer.Flush()
			due <- struct{}{}
		}
		_, _ = writer.Write(request) // Flush returns the error
		if s.unbuffered {
			writeErr = writer.Flush()
		}
	}
	writeErr = errors.Join(writeErr, writer.Flush())
	close(due)
	reading.Wait()
	return errors.Join(readErr, writeErr, context.Cause(ctx))
}

func (s *rawSession) readReply() error {
	var err error
	if s.buffer, err = readAnswer(s.reader, s.buffer); err != nil {
		return err
	}
	return replyError(s.buffer)
}

package fleet

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Program is a server program that can run a node from the node's zoo.cfg or server.properties:
// understudy, or another implementation of the same keys and files.
type Program struct {
	Name string
	// Command is the program and its arguments; role is "coordinator" or "broker".
	Command func(role, config string) []string
	// Await returns when the server at an address serves. If it is nil, the server prints the ready
	// line.
	Await func(ctx context.Context, role, addr string) error
	// Terminated is the exit status of a clean shutdown by SIGTERM.
	Terminated int
}

const ownName = "understudy"

// IsUnderstudy reports whether this is the program of this project; nil represents that, too.
func (p *Program) IsUnderstudy() bool { return p == nil || p.Name == ownName }

// Understudy returns the program of this project. With logLevel "", the program uses its default
// level.
func Understudy(binary, logLevel string) *Program {
	return &Program{Name: ownName, Command: func(role, config string) []string {
		command := []string{binary, role, "--config", config, "--log-format", "json"}
		if logLevel != "" {
			command = append(command, "--log-level", logLevel)
		}
		return command
	}}
}

// Program returns the program that runs the node.
func (n *Node) Program() *Program {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.program
}

// Use sets the program for the node's next start, in the same directory.
func (n *Node) Use(program *Program) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.program = program
}

// askEvery is the time between two questions of AwaitServing.
const askEvery = 50 * time.Millisecond

// AwaitServing waits until a server serves. It asks a broker for its API versions, which a broker
// returns once it processes requests. It asks a member for its mode, which a member has
// once it is part of a quorum.
func AwaitServing(ctx context.Context, role, addr string) error {
	ask := brokerServes
	if role == "coordinator" {
		ask = memberServes
	}
	if err := Poll(ctx, askEvery, func() error { return ask(addr) }); err != nil {
		return fmt.Errorf("%s at %s does not serve: %w", role, addr, err)
	}
	return nil
}

// Poll repeats an attempt, with a pause, until it succeeds. If the context ends first, Poll returns
// the last attempt's error and the context's.
func Poll(ctx context.Context, pause time.Duration, attempt func() error) error {
	for err := attempt(); err != nil; err = attempt() {
		if ended := Sleep(ctx, pause); ended != nil {
			return fmt.Errorf("%w: %w", err, ended)
		}
	}
	return nil
}

// Sleep returns the context's error if the context ends before the time is over.
func Sleep(ctx context.Context, length time.Duration) error {
	select {
	case <-time.After(length):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func memberServes(addr string) error {
	answer, err := FourLetterWord(addr, "srvr")
	if err != nil {
		return err
	}
	if !strings.Contains(answer, "Mode: ") {
		return fmt.Errorf("it answers %q", answer)
	}
	return nil
}

// brokerServes sends ApiVersions version 0, which every broker answers.
func brokerServes(addr string) error {
	conn, err := net.DialTimeout("tcp", addr, 2*time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	request := []byte{0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff} // key, version, correlation id, no client id
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)); err != nil {
		return err
	}
	var head [10]byte // size, correlation id, error code
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return err
	}
	if !bytes.Equal(head[4:], []byte{0, 0, 0, 1, 0, 0}) {
		return fmt.Errorf("it answers % x", head)
	}
	return nil
}

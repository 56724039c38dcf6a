package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf16"

	"understudy/internal/platform/patience"
	"understudy/internal/platform/port"
	"understudy/internal/process/config"
)

// Options describes a fleet. By default, it has three members and three brokers.
type Options struct {
	Binary  string // the understudy program
	Dir     string // configuration, data and logs go below it
	Members int
	Brokers int // or NoBrokers
	// BrokerProperties and MemberProperties are added to every server.properties and zoo.cfg.
	// They override the settings that this package writes.
	BrokerProperties map[string]string
	MemberProperties map[string]string
	// ManualTimes gives zoo.cfg the times of docs/operations.md. Otherwise a tick is 500 ms: tests need short
	// sessions, and Apache's servers round each session up to ticks.
	ManualTimes  bool
	LogLevel     string // "debug" adds the per-partition lines
	OnLog        func(LogLine)
	StartTimeout time.Duration // for one server; 0 = 30 s
	// Program runs the servers; nil means understudy. MemberProgram and BrokerProgram override it.
	// Node.Use changes the program between a stop and a start.
	Program                      *Program
	MemberProgram, BrokerProgram func(id int) *Program
	// MemberHost and BrokerHost choose the address of each server, for servers in network
	// namespaces; nil means 127.0.0.1. Ports are chosen to be free on 127.0.0.1.
	MemberHost, BrokerHost func(id int) string
	// ForUser is for servers on a user's machine. They listen on both addresses of localhost, ignore the
	// variables that the user has set for Apache's servers, and end with this process.
	ForUser bool
	// SecondListener names a second listener of each broker, on a free port; "" means none.
	SecondListener string
}

// NoBrokers is the number of brokers of a fleet that is only an ensemble.
const NoBrokers = -1

func hostOf(choose func(id int) string, id int) string {
	if choose == nil {
		return "127.0.0.1"
	}
	return choose(id)
}

// Node is one server of a fleet, running or not.
type Node struct {
	Name    string // "broker 2", "coordinator 1"
	ID      int
	Addr    string // its client address
	Second  string // the address of Options.SecondListener
	role    string
	config  string
	logFile string
	dir     string
	fleet   *Fleet

	mu struct {
		sync.Mutex
		program *Program
		process *Process // nil while it is not running
	}
}

// Fleet is an ensemble and a broker cluster on it.
type Fleet struct {
	Members Nodes
	Brokers Nodes
	options Options
}

// New reserves ports and writes the configuration; nothing runs yet.
func New(options Options) (*Fleet, error) {
	options.Members = cmp.Or(options.Members, 3)
	options.Brokers = max(0, cmp.Or(options.Brokers, 3))
	options.StartTimeout = cmp.Or(options.StartTimeout, 30*time.Second)
	options.Program = cmp.Or(options.Program, Understudy(options.Binary, options.LogLevel))
	f := &Fleet{options: options}
	ports, err := port.Spare(3*options.Members + 2*options.Brokers)
	if err != nil {
		return nil, err
	}
	if err := f.configureEnsemble(ports[:3*options.Members]); err != nil {
		return nil, err
	}
	if err := f.configureBrokers(ports[3*options.Members:]); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *Fleet) configureEnsemble(ports []int) error {
	count := f.options.Members
	common := map[string]string{
		"tickTime": "500", "initLimit": "10", "syncLimit": "5",
		"minSessionTimeout": "1000", "maxSessionTimeout": "60000", "maxClientCnxns": "0",
		"4lw.commands.whitelist": "*",
	}
	if f.options.ManualTimes {
		delete(common, "tickTime")
		common["minSessionTimeout"] = "3000"
	}
	for i := range count {
		if count > 1 {
			common[fmt.Sprintf("server.%d", i+1)] = fmt.Sprintf("%s:%d:%d", hostOf(f.options.MemberHost, i+1), ports[3*i+1], ports[3*i+2])
		}
	}
	for i := range count {
		id := i + 1
		dir := filepath.Join(f.options.Dir, fmt.Sprintf("coordinator-%d", id))
		data := filepath.Join(dir, "data")
		if err := os.MkdirAll(data, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(data, "myid"), fmt.Appendf(nil, "%d\n", id), 0o644); err != nil {
			return err
		}
		settings := maps.Clone(common)
		settings["dataDir"] = escapePath(data)
		settings["clientPort"] = fmt.Sprint(ports[3*i])
		host := hostOf(f.options.MemberHost, id)
		settings["clientPortAddress"] = host
		if f.options.ForUser {
			settings["clientPortAddress"] = port.Localhost
		}
		maps.Copy(settings, f.options.MemberProperties)
		file := filepath.Join(dir, "zoo.cfg")
		if err := writeProperties(file, settings); err != nil {
			return err
		}
		f.Members = append(f.Members, f.node("coordinator", id, fmt.Sprintf("%s:%d", host, ports[3*i]), dir, file, f.options.MemberProgram))
	}
	return nil
}

func (f *Fleet) configureBrokers(ports []int) error {
	for i := range f.options.Brokers {
		id := i + 1
		dir := filepath.Join(f.options.Dir, fmt.Sprintf("broker-%d", id))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		listener := fmt.Sprintf("%s:%d", hostOf(f.options.BrokerHost, id), ports[2*i])
		second := fmt.Sprintf("%s:%d", hostOf(f.options.BrokerHost, id), ports[2*i+1])
		listeners := "PLAINTEXT://" + listener
		if name := f.options.SecondListener; name != "" {
			listeners += fmt.Sprintf(",%s://%s", name, second)
		}
		settings := map[string]string{
			"broker.id":                                fmt.Sprint(id),
			"listeners":                                listeners,
			"advertised.listeners":                     listeners,
			"zookeeper.connect":                        f.ZooKeeperConnect(),
			"offsets.topic.replication.factor":         fmt.Sprint(min(3, f.options.Brokers)),
			"offsets.topic.num.partitions":             "6",
			"transaction.state.log.replication.factor": fmt.Sprint(min(3, f.options.Brokers)),
			"transaction.state.log.min.isr":            fmt.Sprint(min(2, f.options.Brokers)),
			"transaction.state.log.num.partitions":     "6",
			"group.initial.rebalance.delay.ms":         "0",
		}
		if f.options.ForUser {
			settings["listeners"] = strings.ReplaceAll(listeners, "127.0.0.1", port.Localhost)
		}
		key, data := config.LogInto(filepath.Join(dir, "data"))
		settings[key] = escapePath(data)
		maps.Copy(settings, f.options.BrokerProperties)
		file := filepath.Join(dir, "server.properties")
		if err := writeProperties(file, settings); err != nil {
			return err
		}
		node := f.node("broker", id, listener, dir, file, f.options.BrokerProgram)
		node.Second = second
		f.Brokers = append(f.Brokers, node)
	}
	return nil
}

// copyRunning copies a server's directory. The copy begins again if the server renames or deletes a file meanwhile.
func copyRunning(to, from string) (err error) {
	for range 20 {
		if err = os.CopyFS(to, os.DirFS(from)); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := os.RemoveAll(to); err != nil {
			return err
		}
	}
	return err
}

// Clone copies a node's directory, while the node may be running, and returns the copy as a node
// that is not part of the fleet. Its own ports are new, as on a machine with another address.
func (f *Fleet) Clone(node *Node, dir string) (*Node, error) {
	if err := copyRunning(dir, node.dir); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(node.config)
	if err != nil {
		return nil, err
	}
	ports, err := port.Spare(4)
	if err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(node.Addr)
	if err != nil {
		return nil, err
	}
	moved := strings.ReplaceAll(string(text), escapePath(node.dir), escapePath(dir))
	own := fmt.Sprintf("server.%d=%s:", node.ID, host)
	if before, after, found := strings.Cut(moved, own); found { // a member of an ensemble
		_, rest, _ := strings.Cut(after, "\n")
		moved = fmt.Sprintf("%s%s%d:%d\n%s", before, own, ports[0], ports[1], rest)
	}
	moved = strings.ReplaceAll(moved, port, fmt.Sprint(ports[2]))
	if _, second, err := net.SplitHostPort(node.Second); err == nil {
		moved = strings.ReplaceAll(moved, second, fmt.Sprint(ports[3]))
	}
	config := filepath.Join(dir, filepath.Base(node.config))
	if err := os.WriteFile(config, []byte(moved), 0o644); err != nil {
		return nil, err
	}
	clone := f.node(node.role, node.ID, fmt.Sprintf("%s:%d", host, ports[2]), dir, config, nil)
	clone.Name = "copy of " + node.Name
	clone.Use(node.Program())
	return clone, nil
}

func (f *Fleet) node(role string, id int, addr, dir, config string, choose func(id int) *Program) *Node {
	n := &Node{
		Name: fmt.Sprintf("%s %d", role, id), ID: id, Addr: addr,
		role: role, config: config, logFile: filepath.Join(dir, "log"), dir: dir, fleet: f,
	}
	n.mu.program = f.options.Program
	if choose != nil {
		n.mu.program = choose(id)
	}
	return n
}

func writeProperties(path string, settings map[string]string) error {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s=%s\n", key, settings[key])
	}
	return os.WriteFile(path, []byte(text.String()), 0o644)
}

// escapePath returns a path as the value in a properties file, which is in Latin-1 and has escapes.
func escapePath(path string) string {
	var text strings.Builder
	for _, unit := range utf16.Encode([]rune(path)) {
		if unit < ' ' || unit > '~' || unit == '\\' {
			fmt.Fprintf(&text, `\u%04x`, unit)
		} else {
			text.WriteByte(byte(unit))
		}
	}
	return text.String()
}

// ZooKeeperConnect lists the members' client addresses.
func (f *Fleet) ZooKeeperConnect() string { return strings.Join(f.Members.Addrs(), ",") }

// Bootstrap lists the brokers' client addresses.
func (f *Fleet) Bootstrap() []string { return f.Brokers.Addrs() }

// Broker returns the node with a broker id.
func (f *Fleet) Broker(id int32) (*Node, bool) {
	for _, node := range f.Brokers {
		if int32(node.ID) == id {
			return node, true
		}
	}
	return nil, false
}

// Start starts all members at the same time, then all brokers.
func (f *Fleet) Start(ctx context.Context) error {
	if err := f.Members.Start(ctx); err != nil {
		return err
	}
	return f.Brokers.Start(ctx)
}

// Stop shuts all servers down, brokers first. It kills servers that do not end in time.
func (f *Fleet) Stop(ctx context.Context) error {
	return errors.Join(f.Brokers.Stop(ctx), f.Members.Stop(ctx))
}

// Nodes returns all servers.
func (f *Fleet) Nodes() Nodes { return slices.Concat(f.Members, f.Brokers) }

// KillAll kills all servers at the same moment.
func (f *Fleet) KillAll() { f.Nodes().Kill() }

// Start runs the node's process and waits until it is ready.
func (n *Node) Start(ctx context.Context) error {
	ctx, cancel := patience.WithTimeout(ctx, n.fleet.options.StartTimeout)
	defer cancel()
	program := n.Program()
	spec := ProcessSpec{
		Name: n.Name, Command: program.Command(n.role, n.config), Dir: n.dir, LogFile: n.logFile,
		OnLog: n.fleet.options.OnLog, Terminated: program.Terminated,
	}
	if n.fleet.options.ForUser {
		spec.Guarded = true
		for _, name := range config.MemberVariables { // they include a broker's
			spec.Env = append(spec.Env, name+"=")
		}
	}
	if program.Await != nil {
		spec.Await = func(ctx context.Context) error { return program.Await(ctx, n.role, n.Addr) }
	}
	process, err := Start(ctx, spec)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.process = process
	return nil
}

// Process returns the running process, or nil.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.process
}

func (n *Node) take() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	process := n.mu.process
	n.mu.process = nil
	return process
}

// Kill ends the node's process with SIGKILL, if there is one, and waits until it has exited.
func (n *Node) Kill() {
	if process := n.take(); process != nil {
		process.Kill()
	}
}

// Stop shuts the node down cleanly.
func (n *Node) Stop(ctx context.Context) error {
	if process := n.take(); process != nil {
		return process.Stop(ctx)
	}
	return nil
}

// Dir returns the directory with the node's configuration, log and data directory.
func (n *Node) Dir() string { return n.dir }

// DataDir returns the node's dataDir or log.dirs.
func (n *Node) DataDir() string { return filepath.Join(n.dir, "data") }

// Records returns the content of all segments of a broker's replica, in order. The error is
// fs.ErrNotExist if the replica is missing, or a segment was deleted meanwhile.
func (n *Node) Records(topic string, partition int) (content []byte, err error) {
	dir := filepath.Join(n.DataDir(), fmt.Sprintf("%s-%d", topic, partition))
	entries, err := os.ReadDir(dir) // sorted, and the names are offsets with leading zeros
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".log" {
			segment, err := os.ReadFile(filepath.Join(dir, entry.Name()))
			if err != nil {
				return nil, err
			}
			content = append(content, segment...)
		}
	}
	return content, err
}

// Set adds a line to the node's configuration, for its next start. The last line of a key counts.
func (n *Node) Set(key, value string) error {
	text, err := os.ReadFile(n.config)
	if err != nil {
		return err
	}
	return os.WriteFile(n.config, fmt.Appendf(text, "%s=%s\n", key, value), 0o644)
}

// LogFile returns the path of the file with the node's stderr.
func (n *Node) LogFile() string { return n.logFile }

package zkserver

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/watch"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/metric"
)

// reporter collects the figures and settings that operators ask for. It does not print them. Each
// way of asking does that, such as the four-letter words.
type reporter struct{ server *Server }

// overview is the state of a server at one moment.
type overview struct {
	version string
	uptime  time.Duration
	status  ensemble.Status

	zxid                        jute.Zxid
	nodes, ephemerals, sessions int
	dataBytes                   int64
	watches                     int

	traffic     traffic
	connections int
	outstanding int // requests that were read and not answered
}

func (r reporter) overview() overview {
	s := r.server
	o := overview{version: s.config.Version, uptime: time.Since(s.start), status: s.status(), traffic: s.stats.snapshot()}
	s.member.View(func(m *znode.Machine) {
		o.zxid, o.nodes, o.ephemerals = m.LastZxid(), m.NodeCount(), m.EphemeralCount()
		o.sessions, o.dataBytes = m.SessionCount(), m.ApproximateDataSize()
	})
	s.watches.Lock()
	o.watches = s.watches.table.Count()
	s.watches.Unlock()
	for _, c := range r.clients() {
		o.connections++
		o.outstanding += c.queued
	}
	return o
}

// clientReport describes one connection.
type clientReport struct {
	remote    string
	secure    bool
	opened    time.Time
	session   jute.SessionID // 0 before the handshake has ended
	timeoutMs int32
	queued    int // requests that were read and not answered
	stats     connStats
}

// clients describes all connections, the oldest first.
func (r reporter) clients() (list []clientReport) {
	for _, c := range r.server.connections() {
		c.mu.Lock()
		_, secure := c.net.(*tls.Conn)
		list = append(list, clientReport{
			secure: secure, remote: c.remote, opened: c.opened, session: c.mu.session, timeoutMs: c.mu.timeoutMs, queued: c.mu.queue.Len(), stats: c.mu.stats,
		})
		c.mu.Unlock()
	}
	return list
}

// sessionReport describes one session of the ensemble.
type sessionReport struct {
	id         jute.SessionID
	timeoutMs  int32
	ephemerals []string
}

func (r reporter) sessions() (list []sessionReport) {
	r.server.member.View(func(m *znode.Machine) {
		m.Sessions(func(info znode.SessionInfo) bool {
			s := sessionReport{id: info.ID, timeoutMs: info.TimeoutMs}
			if info.Ephemerals > 0 {
				s.ephemerals = m.Ephemerals(info.ID, "")
			}
			list = append(list, s)
			return true
		})
	})
	return list
}

func (r reporter) watchSummary() watch.Summary {
	r.server.watches.Lock()
	defer r.server.watches.Unlock()
	return r.server.watches.table.Summary()
}

// watchReport is one data watch.
type watchReport struct {
	path    string
	session jute.SessionID
}

func (r reporter) dataWatches() []watchReport {
	var list []watchReport
	var owners []*conn
	s := r.server
	s.watches.Lock()
	s.watches.table.DataWatches(func(path string, c *conn) {
		list, owners = append(list, watchReport{path: path}), append(owners, c)
	})
	s.watches.Unlock()
	for i, c := range owners {
		c.mu.Lock()
		list[i].session = c.mu.session
		c.mu.Unlock()
	}
	return list
}

// checksum identifies the state: members with the same zxid must have the same checksum.
func (r reporter) checksum() (zxid jute.Zxid, sum uint64) {
	r.server.member.View(func(m *znode.Machine) { zxid, sum = m.LastZxid(), m.Checksum() })
	return zxid, sum
}

// setting is one line of conf or envi.
type setting struct {
	key   string
	value any
}

// reportedPort returns the port of an address, or -1 as ZooKeeper reports a missing one.
func reportedPort(addr string) string {
	if _, port, err := net.SplitHostPort(addr); err == nil {
		return port
	}
	return "-1"
}

func (r reporter) configuration() []setting {
	c := &r.server.config
	status := r.server.member.Status()
	id := roster.NumberOf(status.ID)
	if status.Mode == ensemble.ModeStandalone {
		id = 0 // as in ZooKeeper, although session ids contain a 1
	}
	dataBytes, logBytes := r.diskUse()
	return []setting{
		{"clientPort", reportedPort(r.server.clientAddress())}, {"secureClientPort", reportedPort(c.SecureClientAddr)},
		{"dataDir", filepath.Join(c.DataDir, "version-2")}, {"dataDirSize", dataBytes},
		{"dataLogDir", filepath.Join(c.DataLogDir, "version-2")}, {"dataLogSize", logBytes},
		{"tickTime", c.TickTime.Milliseconds()}, {"maxClientCnxns", max(c.MaxClientConnections, 0)},
		{"minSessionTimeout", c.MinSessionTimeout.Milliseconds()}, {"maxSessionTimeout", c.MaxSessionTimeout.Milliseconds()},
		{"clientPortListenBacklog", -1}, {"serverId", id},
	}
}

func (r reporter) diskUse() (dataBytes, logBytes int64) {
	return directoryBytes(r.server.config.DataDir), directoryBytes(r.server.config.DataLogDir)
}

func directoryBytes(directory string) (n int64) {
	if directory == "" {
		return 0
	}
	_ = filepath.Walk(directory, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			n += info.Size()
		}
		return nil // a file that vanishes in the meantime does not count
	})
	return n
}

func (r reporter) environment() []setting {
	host, _ := os.Hostname()
	home, _ := os.UserHomeDir()
	directory, _ := os.Getwd()
	name := ""
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	mb := func(n uint64) string { return fmt.Sprintf("%dMB", n>>20) }
	return []setting{
		{"zookeeper.version", r.server.config.Version}, {"host.name", host},
		{"java.version", runtime.Version()}, {"java.vendor", "understudy, in Go"}, {"java.home", ""},
		{"java.class.path", ""}, {"java.library.path", ""}, {"java.io.tmpdir", os.TempDir()}, {"java.compiler", "<NA>"},
		{"os.name", runtime.GOOS}, {"os.arch", runtime.GOARCH}, {"os.version", ""},
		{"user.name", name}, {"user.home", home}, {"user.dir", directory},
		{"os.memory.free", mb(memory.HeapIdle)}, {"os.memory.max", mb(memory.Sys)}, {"os.memory.total", mb(memory.HeapSys)},
	}
}

// Metrics are the server's figures, under the names that ZooKeeper gives them for Prometheus and,
// for older dashboards, under those that the JMX exporter gives them. ZooKeeper has no figures for
// damage and room on its disk.
func (s *Server) Metrics() []metric.Metric {
	status := s.member.Status()
	list := append(reporter{s}.metrics(),
		metric.Metric{Name: "understudy_coordinator_damage_found_total", Kind: metric.Counter, Value: one(status.Damaged)},
		metric.Metric{Name: "understudy_coordinator_damage_repaired_total", Kind: metric.Counter, Value: one(status.Damaged && !status.Recovering)},
		metric.Metric{Name: "understudy_coordinator_disk_full", Value: one(status.Room.Full)})
	if status.Room.Lasts >= 0 {
		list = append(list, metric.Metric{Name: "understudy_coordinator_seconds_until_full", Value: float64(int64(status.Room.Lasts.Seconds()))})
	}
	for _, m := range list {
		if name, known := jmxNames[m.Name]; known {
			m.Name = "zookeeper_" + name
			list = append(list, m)
		}
	}
	return list
}

func one(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

var jmxNames = map[string]string{
	"avg_latency": "avgrequestlatency", "max_latency": "maxrequestlatency", "min_latency": "minrequestlatency",
	"outstanding_requests": "outstandingrequests", "num_alive_connections": "numaliveconnections",
	"znode_count": "inmemorydatatree_nodecount", "watch_count": "inmemorydatatree_watchcount", "quorum_size": "quorumsize",
}

// metrics are the server's figures under ZooKeeper's names, in ZooKeeper's units. ZooKeeper has
// more: those describe its queues and processors, which do not exist here. Monitoring tools that
// read only the beginning of mntr find there what they need.
func (r reporter) metrics() []metric.Metric {
	o, s := r.overview(), r.server
	t, status := &o.traffic, &o.status
	var list []metric.Metric
	gauge := func(name string, value int64) {
		list = append(list, metric.Metric{Name: name, Value: float64(value)})
	}
	counter := func(name string, value uint64) {
		list = append(list, metric.Metric{Name: name, Kind: metric.Counter, Value: float64(value)})
	}
	summary := func(name string, times *metric.Distribution, quantiles bool) {
		list = append(list, metric.Metric{Name: name, Kind: metric.Summary, Times: times, Quantiles: quantiles})
	}
	sizes := func(name string, s metric.Sizes) {
		s = s.OrUnknown()
		gauge("last_"+name, s.Last)
		gauge("max_"+name, s.Max)
		gauge("min_"+name, s.Min)
	}

	list = append(list, metric.Metric{Name: "avg_latency", Value: t.latency.average(), Fraction: true})
	gauge("max_latency", t.latency.max)
	gauge("min_latency", t.latency.min)
	gauge("packets_received", int64(t.received))
	gauge("packets_sent", int64(t.sent))
	gauge("num_alive_connections", int64(o.connections))
	gauge("outstanding_requests", int64(o.outstanding))
	gauge("uptime", o.uptime.Milliseconds())
	gauge("znode_count", int64(o.nodes))
	gauge("watch_count", int64(o.watches))
	gauge("ephemerals_count", int64(o.ephemerals))
	gauge("approximate_data_size", o.dataBytes)
	gauge("global_sessions", int64(o.sessions))
	gauge("open_file_descriptor_count", openDescriptors())
	gauge("max_file_descriptor_count", descriptors.Limit())
	gauge("auth_failed_count", s.stats.authFailed.Load())
	sizes("client_response_size", t.responses)
	if status.Mode != ensemble.ModeStandalone {
		gauge("quorum_size", int64(status.Voters))
	}
	if status.Mode == ensemble.ModeLeader {
		gauge("learners", int64(status.Followers))
		gauge("synced_followers", int64(status.SyncedFollowers))
		gauge("leader_uptime", status.Leading.Milliseconds())
		sizes("proposal_size", status.Proposed)
		gauge("synced_observers", int64(status.SyncedObservers))
		gauge("synced_non_voting_followers", int64(status.SyncedGuests))
		gauge("pending_syncs", 0) // there is no such queue here, but dashboards and alert rules read it
	}
	gauge("local_sessions", int64(s.local.count()))
	gauge("outstanding_tls_handshake", 0)

	counter("bytes_received_count", t.receivedBytes)
	counter("response_bytes", t.sentBytes)
	counter("commit_count", status.Requests)
	counter("proposal_count", status.Proposals)
	counter("connection_request_count", uint64(s.stats.handshakes.Load()))
	counter("connection_rejected", uint64(s.stats.rejected.Load()))
	counter("stale_sessions_expired", status.Expired)
	counter("snap_count", status.SnapshotsSent)
	if status.Mode != ensemble.ModeStandalone {
		counter("looking_count", uint64(status.Elections.Count))
		summary("election_time", &status.Elections, false)
	}
	counter("unrecoverable_error_count", 0) // the server stops after one

	summary("fsynctime", &status.Syncs, false)
	summary("snapshottime", &status.Snapshots, false)
	summary("readlatency", &t.reads, true)
	summary("updatelatency", &t.updates, true)
	summary("propagation_latency", &status.Propagation, true)
	return list
}

func openDescriptors() int64 {
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return -1
	}
	return int64(len(list))
}

// Package member runs one member of an ensemble together with its client port. It owns
// the listener, and the order in which the two start and stop.
package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/metric"
	"understudy/internal/platform/vfs"
	"understudy/internal/security/keystore"
)

// Config of a member. Zero values mean ZooKeeper's defaults.
type Config struct {
	ID      znode.MemberID            // myid; 0 when alone
	Members map[znode.MemberID]string // raft addresses, this member's included; empty when alone
	// Single is the server.N line of a server that is alone, and that none can join; nil if there is none.
	Single *memberlist.Member
	// Observers are the Members that do not vote.
	Observers []znode.MemberID
	// Seats divide the Members into groups; nil does not.
	Seats map[znode.MemberID]memberlist.Seat
	// MemberLines are what clients read of the Members in /zookeeper/config.
	MemberLines map[znode.MemberID]string
	Reconfig    zkserver.Reconfig
	// AwaitAll keeps an empty majority from beginning an ensemble without the other Members.
	AwaitAll bool
	// QuorumOnAllInterfaces opens the raft port on all interfaces, not only on this member's address.
	QuorumOnAllInterfaces bool
	// MemberSecurity encrypts the connections between the members; nil does not.
	MemberSecurity *transport.Security
	// MemberLogin makes the members log in to each other; nil does not.
	MemberLogin *transport.Login

	// File is the zoo.cfg, next to which the member notes the list of a reconfig; "" if there is none.
	File string
	// DynamicFile gets the list of each reconfig; "" if there is none.
	DynamicFile string

	DataDir string
	LogDir  string // dataLogDir; "" is DataDir. It is not used with an FS
	FS      vfs.FS // nil is the operating system's

	// ClientAddr is the address of the client port, "" for none. SecureClientAddr is that of the port
	// with TLS. Without both, Dial is the only way in.
	ClientAddr, SecureClientAddr string
	// TLS configures the port with TLS, and the client port if Unified: then it takes clients with
	// and without TLS. It is nil if neither is needed.
	TLS     *keystore.TLS
	Unified bool
	// AdminAddr is the address of the admin server, "" for none.
	AdminAddr string
	Admin     zkserver.Admin
	// AdminTLS encrypts the admin server; nil does not. With AdminUnified, it also answers without TLS.
	AdminTLS     *keystore.TLS
	AdminUnified bool

	TickTime                             time.Duration
	InitLimit, SyncLimit                 int // ticks
	MinSessionTimeout, MaxSessionTimeout time.Duration
	MaxClientConnections                 int // per address; 0 = unlimited, as in zoo.cfg
	MaxConnections                       int // in total; 0 = unlimited
	GlobalOutstandingLimit               int // of the ensemble; 0 = unlimited
	MaxFrameBytes                        int // jute.maxbuffer
	FourLetterWhitelist                  []string
	SnapshotEntries                      uint64
	ContainerCheckInterval               time.Duration // 0 = a minute
	Authentication                       zkserver.Authentication
	Options                              znode.Options
	LocalSessions                        zkserver.LocalSessions
	Audit                                bool // logs who changes what
	ReadOnlyMode                         bool // serves reads without a quorum
	TrustEmpty                           bool // a log of Apache ZooKeeper needs no snapshot

	Logger *slog.Logger
}

// Server is a running member.
type Server struct {
	member  *ensemble.Member
	server  *zkserver.Server
	secure  listener
	notice  listener     // of a single server
	admin   *http.Server // nil: there is none
	serving sync.WaitGroup

	plainMu sync.Mutex
	plain   listener // a reconfig can replace it
}

// Start opens the client ports, recovers the data directory, and joins the ensemble. The ports come
// first, so that a port in use is found before a file is changed. When Start returns, the client
// ports answer. AwaitServing waits until there is a leader.
func Start(ctx context.Context, config Config) (*Server, error) {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Server{}
	err := c.listen(ctx, config)
	if err == nil {
		err = c.start(ctx, config)
	}
	if err != nil {
		c.plain.close()
		c.secure.close()
		return nil, err
	}
	return c, nil
}

// maxUnfinished is this member's part of GlobalOutstandingLimit
// (LearnerZooKeeperServer.getGlobalOutstandingLimit).
func (c *Config) maxUnfinished() int {
	if members := len(c.Members); members > 2 && c.GlobalOutstandingLimit > 0 {
		return max(c.GlobalOutstandingLimit/(members-1), 1)
	}
	return c.GlobalOutstandingLimit
}

func (c *Config) ofEnsemble() ensemble.Config {
	noted, _ := c.notedSources()
	return ensemble.Config{
		ID: c.ID, Peers: c.Members, Observers: c.Observers, Seats: c.Seats, Lines: c.MemberLines,
		Joinable: len(c.Members) > 0 && c.Reconfig.Enabled, Notes: c.readNotes(),
		FirstStart: noted[firstStart] != "", Chosen: noted[importFolder] != "", AwaitAll: c.AwaitAll, HasData: c.listedHasData,
		OnAllInterfaces: c.QuorumOnAllInterfaces, Security: c.MemberSecurity, Login: c.MemberLogin,
		Dir: c.DataDir, FS: c.FS, Import: c.firstState, Found: c.found, CheckImport: c.checkSources,
		TickTime: c.TickTime, InitLimit: c.InitLimit, SyncLimit: c.SyncLimit,
		SnapshotEntries: c.SnapshotEntries, ContainerCheckInterval: c.ContainerCheckInterval, Logger: c.Logger,
	}
}

func (c *Server) start(ctx context.Context, config Config) error {
	if config.FS == nil {
		if err := config.forgetUnused(); err != nil {
			return err
		}
		if err := placeLog(config.DataDir, config.LogDir, config.Logger); err != nil {
			return err
		}
	}
	config.logNoted()
	member, err := ensemble.Start(ctx, config.ofEnsemble())
	if err != nil {
		return err
	}
	maxPerClient := config.MaxClientConnections
	if maxPerClient == 0 {
		maxPerClient = -1 // zkserver's zero is ZooKeeper's default of 60
	}
	server, err := zkserver.New(zkserver.Config{
		Member: member, ClientAddr: c.plain.address(), SecureClientAddr: c.secure.address(), TickTime: config.TickTime,
		InitLimit: config.InitLimit, SyncLimit: config.SyncLimit,
		MinSessionTimeout: config.MinSessionTimeout, MaxSessionTimeout: config.MaxSessionTimeout,
		MaxClientConnections: maxPerClient, MaxConnections: config.MaxConnections, MaxFrameBytes: config.MaxFrameBytes,
		MaxUnfinished: config.maxUnfinished(), LocalSessions: config.LocalSessions,
		FourLetterWhitelist: config.FourLetterWhitelist,
		Authentication:      config.Authentication, Schemes: config.schemes(), Options: config.Options, Audit: config.Audit,
		DataDir: config.DataDir, DataLogDir: config.LogDir, Reconfig: config.Reconfig, ReadOnlyMode: config.ReadOnlyMode, Logger: config.Logger,
	})
	if err != nil {
		return errors.Join(err, member.Stop(ctx))
	}
	c.member, c.server = member, server
	if config.AdminAddr != "" {
		c.serveAdmin(config)
	}
	if config.Single != nil {
		c.serveNotice(config)
	}
	c.serve(c.plain)
	c.serve(c.secure)
	move := func() error { return c.moveClientPort(&config) }
	_ = move() // before the caller asks for Addr; FollowList reports a failure
	c.serving.Go(func() { member.FollowList(move) })
	c.serving.Go(func() { config.keepNotes(member) })
	if config.DynamicFile != "" {
		c.serving.Go(func() { config.keepDynamicFile(member) })
	}
	return nil
}

// schemes are those that ACLs may have because clients can authenticate with them.
func (c *Config) schemes() (schemes znode.Schemes) {
	if c.TLS != nil {
		schemes |= znode.X509
	}
	if c.Authentication.Passwords != nil || c.Authentication.Kerberos != nil {
		schemes |= znode.SASL
	}
	return schemes
}

// Dial opens a client connection in memory. It can be used as zkclient.Config.Dial. It ignores the
// address.
func (c *Server) Dial(context.Context, string) (net.Conn, error) { return c.server.Pipe() }

// AwaitServing waits until there is a leader and clients are served.
func (c *Server) AwaitServing(ctx context.Context) error {
	served := make(chan struct{})
	var once sync.Once
	c.member.OnServing(func(serving bool) {
		if serving {
			once.Do(func() { close(served) })
		}
	})
	select {
	case <-served:
		return nil
	case <-c.member.Done():
		return c.Err()
	case <-ctx.Done():
		return fmt.Errorf("no quorum of the ensemble was found: %w", ctx.Err())
	}
}

// Password returns the password of a session, with which any client can attach to it and close it.
func (c *Server) Password(id jute.SessionID) (password []byte, found bool) {
	c.member.View(func(machine *znode.Machine) {
		var info znode.SessionInfo
		info, found = machine.Session(id)
		password = info.Password
	})
	return password, found
}

// Metrics are the member's figures, under ZooKeeper's names.
func (c *Server) Metrics() []metric.Metric { return c.server.Metrics() }

// Ready reports whether clients should use this member, and the next one may be restarted. A member that is
// not ready still answers the four-letter word ruok with imok.
func (c *Server) Ready() (ready bool, reason string) { return c.member.Ready() }

// Done is closed when the member ended by itself, because its disk failed.
func (c *Server) Done() <-chan struct{} { return c.member.Done() }

// Err is the reason, once Done is closed.
func (c *Server) Err() error { return c.member.Err() }

// Stop closes the client port and stops the member. A leader transfers leadership first.
func (c *Server) Stop(ctx context.Context) error {
	if c.admin != nil {
		_ = c.admin.Close() // it has nothing to store
	}
	c.notice.close()
	err := errors.Join(c.server.Close(ctx), c.member.Stop(ctx))
	c.serving.Wait()
	return err
}

package ensemble

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/metric"
	"understudy/internal/platform/vfs"
)

// Config identifies a member, and says where it stores its state. The zero value of an optional
// field means the default in parentheses.
type Config struct {
	// ID is this member's number (myid); 0 means 1.
	ID znode.MemberID
	// Peers maps every member, this one included, to its raft address (host:port). Empty, or
	// this member alone, is standalone: no listener is opened.
	Peers map[znode.MemberID]string
	// Observers are the members in Peers that receive the log and serve clients, but do not vote.
	Observers []znode.MemberID
	// Seats divide the Peers into groups; nil: a majority of those that vote decides. Those without weight
	// must be among the Observers.
	Seats map[znode.MemberID]memberlist.Seat
	// Lines are what clients read of the Peers, see Peer.Line.
	Lines map[znode.MemberID]string
	// Joinable: a reconfig can add members. It makes a single member an ensemble.
	Joinable bool
	// Notes are results of Member.Note from earlier starts, as far as they have outlived the member's data.
	Notes [][]byte
	// FirstStart is the operator's word that no listed member has data. It overrules AwaitAll and HasData.
	FirstStart bool
	// AwaitAll: an empty ensemble begins only when all members have answered. Otherwise a majority begins after InitLimit.
	AwaitAll bool
	// HasData, if not nil, asks a listed server that may not be a member yet. One with data prevents an empty ensemble.
	HasData func(ctx context.Context, listed roster.Peer) bool
	// Chosen: the operator has chosen the state that this member began with. No other ensemble contests that.
	Chosen bool
	// Dir is the data directory; it is created if missing, and locked.
	Dir string
	// FS is the file system; nil is the operating system's.
	FS vfs.FS
	// Import makes the first state of a new ensemble; without it, or if it returns nil, that is an
	// empty tree. Members without an import copy the state of those with one. If several import, it
	// must be the same state. ErrCopyFirst keeps the member from beginning with an empty tree.
	Import func() (*znode.Machine, error)
	// Found, if not nil, is called after Import. It reports whether the state was found on this member,
	// and the epoch that it had reached, or whether the operator has chosen it.
	Found func() (epoch uint64, found bool)
	// CheckImport is called instead if the member has a state. It returns an error if the member must
	// not continue with that state; ensemble is the id of its ensemble (see BeganWith).
	CheckImport func(ensemble uint64) error
	// Listener, if not nil, is the raft listener, which the member closes. Otherwise the member
	// listens on its own address in Peers.
	Listener net.Listener
	// OnAllInterfaces makes it listen on all interfaces, with the port of that address.
	OnAllInterfaces bool
	// Security encrypts the connections between the members; nil does not.
	Security *transport.Security
	// Login makes the members log in to each other; nil does not.
	Login *transport.Login

	// TickTime is ZooKeeper's tick: the unit of expiry and of liveness reports (2 s).
	TickTime time.Duration
	// InitLimit and SyncLimit, in ticks, bound a snapshot transfer and a silent member.
	InitLimit, SyncLimit int

	// SnapshotEntries and SnapshotBytes are the amount of log after which a snapshot is
	// taken (20,000 entries, 64 MiB; a quarter of the bytes if few writes follow). KeepEntries are kept
	// below it for slow followers (5,000).
	SnapshotEntries uint64
	SnapshotBytes   int64
	KeepEntries     uint64
	// CacheBytes bounds the entries kept in memory (8 MiB).
	CacheBytes int64
	// ContainerCheckInterval is how often the leader looks for empty containers and expired
	// TTL nodes (60 s); ContainerMaxPerCheck bounds how many it deletes at a time (10,000).
	ContainerCheckInterval time.Duration
	ContainerMaxPerCheck   int

	Logger *slog.Logger
	// Subscriber may also be set later by SetSubscriber.
	Subscriber Subscriber

	seam transport.Seam // tests
	// stalledAfter is when requests that were sent to the leader and are not applied are sent again
	// (1 s).
	stalledAfter time.Duration
	// now is the clock; its differences do not follow changes of the wall clock. wall reads the
	// wall clock at a time that now gave. nil are the machine's.
	now          func() time.Time
	wall         func(now time.Time) time.Time
	uptime       time.Duration // at the start
	segmentBytes int64         // of the log; 0 is its default
	// stepped: no goroutine is started, see Stepped.
	stepped bool
}

// Subscriber is told of every request that is applied. The apply loop calls Applied and Reset under
// the tree's write lock, so they must be quick, must not call View or Submit, and must not wait.
type Subscriber interface {
	// Applied is called in log order, once per request. Duplicates that Apply skipped are not
	// reported. done is the token given to Submit if this process submitted the request, else nil.
	// req and res are valid during the call only; res.Reply and res.Password may be kept and must
	// not be changed.
	Applied(req *znode.Request, res *znode.Result, done any)
	// Reset is called when a snapshot has replaced the state. What happened in between is not
	// known. Connections must compare and register again, or be closed.
	Reset()
	// Dropped reports that the outcome of a submitted request will never be known here: the
	// connection must be closed, never answered with a code. It may be called from any goroutine,
	// without the tree's lock.
	Dropped(done any)
}

// Mode is a member's role, as ZooKeeper's srvr names it.
type Mode string

// The modes.
const (
	ModeStandalone Mode = "standalone"
	ModeLeader     Mode = "leader"
	ModeFollower   Mode = "follower"
	ModeObserver   Mode = "observer"
	ModeLooking    Mode = "looking"
)

// Status is the member's state and figures at one moment.
type Status struct {
	Mode    Mode
	ID      znode.MemberID
	Leader  znode.MemberID // 0: none known
	Term    uint64
	Members int // observers included
	Voters  int
	// LacksVote: this member still copies the state, or is not on the list, whatever its Mode is.
	LacksVote bool
	// Followers are the other members with a live stream. SyncedFollowers and SyncedObservers are
	// those that replicate without a gap. Known on the leader only.
	Followers, SyncedFollowers, SyncedObservers int
	// SyncedGuests are those that replicate without a gap and are not on the list of members.
	SyncedGuests int
	// Peers are the other members this one is connected to.
	Peers []znode.MemberID

	CommittedIndex, AppliedIndex uint64
	AppliedZxid                  jute.Zxid
	FirstIndex, LastIndex        uint64
	SnapshotIndex                uint64
	LastSnapshot                 LastSnapshot
	Room                         wal.Room
	LogBytes                     int64

	// Pending counts requests submitted here and not yet applied here.
	Pending int

	// The following describe the time since the start. Syncs far fewer than Requests show that
	// group commit works.
	Entries, Requests uint64 // applied
	Expired           uint64 // sessions that this member ended as the leader
	SnapshotsSent     uint64
	Syncs             metric.Distribution // of the log
	Snapshots         metric.Distribution // written
	Propagation       metric.Distribution // from a request's proposal to its application here

	// Known to the raft loop alone; zero once the member has stopped.
	Leading   time.Duration       // how long this member has been the leader; 0 if it is not
	Elections metric.Distribution // times without a leader
	Proposals uint64              // requests that this member proposed as the leader
	Proposed  metric.Sizes        // sizes of the entries with them

	Contested  bool // another ensemble counts this member as its own
	Damaged    bool // this member has started without all of its state
	Recovering bool // it copies that of the others, and does not vote; also while a new ensemble starts
}

// ErrStopped is the error of a stopped member.
var ErrStopped = errors.New("ensemble: the member is stopped")

const (
	raftTick             = 50 * time.Millisecond
	electionTicks        = 10 // raft randomises to [10, 20) ticks: 500 to 1,000 ms
	heartbeatTicks       = 1
	leaderlessServingMax = 1500 * time.Millisecond // without a leader, then clients are not served any longer
	unheardServingMax    = time.Second             // the same with a leader that says that it does not hear this member
	pendingBytesMax      = 64 << 20                // beyond it, Submit waits
	batchBytesMax        = 1 << 20                 // requests of one raft entry, unless a single one is larger
	batchRequestsMax     = 1024
	uncommittedMax       = 64 << 20
	requestBytesMax      = transport.FrameBytesMax - 64<<10 // leaves room for the frame's other content
	reportIntervalMax    = 250 * time.Millisecond
	expiryBucketMax      = 100 * time.Millisecond
	// pauseMin is the shortest pause of a leader after which clients may have given up on it.
	pauseMin = 700 * time.Millisecond
)

// syncTimeout is how long a member may be silent, or behind, before it no longer counts:
// syncLimit.
func (c *Config) syncTimeout() time.Duration {
	return max(time.Second, time.Duration(c.SyncLimit)*c.TickTime)
}

// showsEnsemble reports whether clients see an ensemble, also if this server is alone: it then has a line, as with
// ZooKeeper's standaloneEnabled=false.
func (c *Config) showsEnsemble() bool { return c.Lines[c.ID] != "" }

// initTimeout is initLimit.
func (c *Config) initTimeout() time.Duration { return time.Duration(c.InitLimit) * c.TickTime }

// reportInterval is how often a member reports the heartbeats of its sessions to the leader.
func (c *Config) reportInterval() time.Duration { return min(c.TickTime/2, reportIntervalMax) }

func (c *Config) complete() error {
	setDefault(&c.ID, 1)
	if c.Dir == "" {
		return errors.New("ensemble: no data directory given")
	}
	if c.FS == nil {
		c.FS = vfs.OS()
	}
	if len(c.Peers) == 0 {
		c.Peers = map[znode.MemberID]string{c.ID: ""}
	}
	if _, ok := c.Peers[c.ID]; !ok {
		return fmt.Errorf("ensemble: member %d is not in the list of members %v; check myid against the server.N lines", c.ID, memberIDs(c.Peers))
	}
	if len(c.Observers) >= len(c.Peers) {
		return errors.New("ensemble: all members are observers, and none votes")
	}
	setDefault(&c.TickTime, 2*time.Second)
	setDefault(&c.InitLimit, 10)
	setDefault(&c.SyncLimit, 5)
	setDefault(&c.SnapshotEntries, 20_000)
	setDefault(&c.SnapshotBytes, 64<<20)
	setDefault(&c.KeepEntries, 5_000)
	setDefault(&c.CacheBytes, 8<<20)
	setDefault(&c.ContainerCheckInterval, time.Minute)
	setDefault(&c.ContainerMaxPerCheck, 10_000)
	setDefault(&c.stalledAfter, time.Second)
	if c.now == nil {
		c.now = time.Now
	}
	if c.wall == nil {
		c.wall = func(now time.Time) time.Time { return now }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// list is the list of members of the configuration, ascending.
func (c *Config) list() (list []roster.Peer) {
	for _, id := range memberIDs(c.Peers) {
		p := roster.Peer{ID: id, Role: roster.Voter, Address: c.Peers[id], Line: c.Lines[id], Seat: c.Seats[id]}
		if slices.Contains(c.Observers, id) {
			p.Role = roster.Observer
		}
		list = append(list, p)
	}
	return list
}

// Identity is what the member's directory notes of the configuration.
func (c *Config) Identity() wal.Identity {
	identity := wal.Identity{Member: uint64(c.ID)}
	if len(c.Seats) > 0 {
		identity.Seats = map[uint64]memberlist.Seat{}
	}
	for _, p := range c.list() {
		identity.Members = append(identity.Members, uint64(p.ID))
		if p.Role == roster.Observer {
			identity.Observers = append(identity.Observers, uint64(p.ID))
		}
		if p.Group != "" {
			identity.Seats[uint64(p.ID)] = p.Seat
		}
	}
	return identity
}

func memberIDs(peers map[znode.MemberID]string) []znode.MemberID {
	return slices.Sorted(maps.Keys(peers))
}

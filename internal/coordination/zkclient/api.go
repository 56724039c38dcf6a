package zkclient

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/security/kerberos"
)

// The errors of a Result that are not codes of the server (jute.Code).
var (
	// ErrConnectionLoss: the connection was lost before the reply came. The request may or may not
	// have been applied.
	ErrConnectionLoss = errors.New("zookeeper connection lost before the reply")
	// ErrSessionExpired: the ensemble has ended the session, and the client is finished.
	ErrSessionExpired = errors.New("zookeeper session expired")
	// ErrClosed: the client was closed by its owner.
	ErrClosed = errors.New("zookeeper client closed")
)

// State of a client as its owner sees it.
type State int

// The states. Expired and Closed are final.
const (
	Connecting   State = iota // no session yet
	Connected                 // the session is attached to a server
	Disconnected              // the connection is lost, and the session probably lives
	Doubtful                  // the session may have expired: act as if it had
	Expired                   // the ensemble has ended the session
	Closed                    // Close or Abandon was called
)

func (s State) String() string {
	switch s {
	case Connecting:
		return "connecting"
	case Connected:
		return "connected"
	case Disconnected:
		return "disconnected"
	case Doubtful:
		return "doubtful"
	case Expired:
		return "expired"
	case Closed:
		return "closed"
	}
	return "unknown"
}

// EventType is what happened to a watched znode.
type EventType = jute.EventType

// The events a server sends.
const (
	NodeCreated         = jute.EventCreated
	NodeDeleted         = jute.EventDeleted
	NodeDataChanged     = jute.EventDataChanged
	NodeChildrenChanged = jute.EventChildrenChanged
)

// Event is one watch that fired. That of a read fires only once; another read can set it again.
type Event struct {
	Type EventType
	Path string    // without the chroot
	Zxid jute.Zxid // of the change, or -1 if the server does not send it
}

// Session has everything that is needed to re-attach to a session, or to close it.
type Session struct {
	ID       jute.SessionID
	Password []byte
	Timeout  time.Duration // as negotiated
	// FastExpiry is set if the client has asked for it, and the server supports it.
	FastExpiry bool
}

// Config of a client.
type Config struct {
	// Servers is ZooKeeper's connection string: "host:port,host:port[/chroot]", with IPv6 hosts in
	// brackets. The default port is 2181. Names are resolved for each connection.
	Servers string
	// SessionTimeout is the requested timeout, which the server can change. Default 18 s, as in
	// Kafka.
	SessionTimeout time.Duration
	// ConnectTimeout bounds the connection to one server, and then its handshake, which gets more on a slow
	// link or slow disks. Default: the session timeout, or the time that Connect has if that is less, divided by
	// the number of servers; at least one second, at most three.
	ConnectTimeout time.Duration
	// MaxInFlight bounds the requests sent and not yet answered. Default 1000.
	MaxInFlight int
	// FastExpiry lets other clients learn that this session has lost its connection, and end it then: see
	// jute.OwnerState. Apache's servers ignore it.
	FastExpiry bool
	// SilenceTimeout is the shortest silence of a server after which the session moves to another one. 0, or
	// without another server: two thirds of the session's timeout.
	SilenceTimeout time.Duration
	// Dial opens a connection to a server; nil: TCP, to each address of its name in turn.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Secure encrypts a TCP connection to a server, and closes it after a failure; nil: no encryption.
	Secure func(ctx context.Context, conn net.Conn, server string) (net.Conn, error)
	// User and Password log in by SASL (DIGEST-MD5), unless User is "".
	User, Password string
	// Kerberos logs User in by a ticket (GSSAPI) instead, unless it is nil.
	Kerberos *kerberos.Service
	// ACL chooses the ACL of a new znode whose Op has none; nil: world may do everything. The path is
	// without the chroot.
	ACL func(path string) []jute.ACL
	// Resume re-attaches to this session instead of creating one.
	Resume *Session
	// MaxReplyBytes bounds a reply's frame (Java: jute.maxbuffer). Default 64 MiB.
	MaxReplyBytes int
	Logger        *slog.Logger
	// OnState and OnEvent are called by the client's event goroutine (see the package comment).
	OnState func(State)
	OnEvent func(Event)

	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error) // for tests; nil: the system's
}

// CreateFlags choose the kind of a new znode.
type CreateFlags int32

// The kinds that Create makes.
const (
	Persistent          CreateFlags = 0
	Ephemeral           CreateFlags = 1
	Sequential          CreateFlags = 2
	EphemeralSequential CreateFlags = 3
)

// AnyVersion matches every version.
const AnyVersion int32 = -1

// Op is one request. Make it with the constructors; the fields are exported so
// that a stand-in for the ensemble in a test can read them.
type Op struct {
	Code     jute.OpCode
	Path     string
	Data     []byte // nil and empty are different, and both are stored
	Version  int32
	Flags    CreateFlags
	TTL      time.Duration // createTTL
	ACL      []jute.ACL    // create: nil lets Config.ACL decide; setACL
	Watch    bool
	Absolute bool  // the chroot does not apply to Path
	Mode     int32 // addWatch, removeWatches
	Ops      []Op  // multi
}

// Create creates a znode. The result has its Path, and no Stat, as in Apache Kafka.
func Create(path string, data []byte, flags CreateFlags) Op {
	return Op{Code: jute.OpCreate, Path: path, Data: data, Flags: flags}
}

// CreateEphemeral creates a znode that is deleted when the session ends.
func CreateEphemeral(path string, data []byte) Op { return Create(path, data, Ephemeral) }

// CreateSequential creates a persistent znode with a sequence number at the end of its name.
func CreateSequential(path string, data []byte) Op { return Create(path, data, Sequential) }

// Delete deletes a znode.
func Delete(path string, version int32) Op {
	return Op{Code: jute.OpDelete, Path: path, Version: version}
}

// SetData replaces the data of a znode. The result has its Stat.
func SetData(path string, data []byte, version int32) Op {
	return Op{Code: jute.OpSetData, Path: path, Data: data, Version: version}
}

// GetData reads the data of a znode, and its Stat.
func GetData(path string, watch bool) Op {
	return Op{Code: jute.OpGetData, Path: path, Watch: watch}
}

// Exists reads the Stat of a znode. The error is jute.NoNode if there is none. The watch is set in
// both cases.
func Exists(path string, watch bool) Op {
	return Op{Code: jute.OpExists, Path: path, Watch: watch}
}

// Children lists the children of a znode, in no particular order, and reads its Stat.
func Children(path string, watch bool) Op {
	return Op{Code: jute.OpGetChildren2, Path: path, Watch: watch}
}

// CreateContainer creates a znode that the servers delete when its last child is deleted.
func CreateContainer(path string, data []byte) Op {
	return Op{Code: jute.OpCreateContainer, Path: path, Data: data, Flags: CreateFlags(jute.FlagContainer)}
}

// CreateTTL creates a znode that the servers delete when it has no children and was not changed for that
// long. A sequential one gets a sequence number at the end of its name.
func CreateTTL(path string, data []byte, sequential bool, ttl time.Duration) Op {
	flags := jute.FlagPersistentTTL
	if sequential {
		flags = jute.FlagPersistentSequentialTTL
	}
	return Op{Code: jute.OpCreateTTL, Path: path, Data: data, Flags: CreateFlags(flags), TTL: ttl}
}

// GetACL reads the access list of a znode, and its Stat.
func GetACL(path string) Op { return Op{Code: jute.OpGetACL, Path: path} }

// SetACL replaces the access list of a znode. The version is that of the list, Stat.Aversion. The
// result has its Stat.
func SetACL(path string, acl []jute.ACL, version int32) Op {
	return Op{Code: jute.OpSetACL, Path: path, ACL: acl, Version: version}
}

// Authenticate adds an identity to the connection, for example digest and user:password. It ends
// with the connection: the next one does not have it.
func Authenticate(scheme string, auth []byte) Op {
	return Op{Code: jute.OpAuth, Path: scheme, Data: auth}
}

// Reconfig changes the members of the ensemble. The result has the Data and Stat of /zookeeper/config.
func Reconfig(request jute.ReconfigRequest) Op {
	return Op{Code: jute.OpReconfig, Path: jute.ConfigPath, Data: request.Append(nil)}
}

// Backup reads a piece of a backup into Data, see jute.OpBackup. All pieces need the same connection.
func Backup(offset int64) Op {
	return Op{Code: jute.OpBackup, Path: "/", Data: jute.AppendInt64(nil, offset)}
}

// GetConfig reads /zookeeper/config, whatever the chroot is.
func GetConfig(watch bool) Op {
	return Op{Code: jute.OpGetData, Path: jute.ConfigPath, Watch: watch, Absolute: true}
}

// Ephemerals lists the session's ephemeral znodes whose paths begin with a prefix, in Children.
func Ephemerals(prefix string) Op { return Op{Code: jute.OpGetEphemerals, Path: prefix} }

// WhoAmI lists the Identities of the connection.
func WhoAmI() Op { return Op{Code: jute.OpWhoAmI, Path: "/"} }

// AddWatch sets a watch that stays after it has fired: on a znode and its list of children, or, if
// recursive, on all znodes below it, too.
func AddWatch(path string, recursive bool) Op {
	op := Op{Code: jute.OpAddWatch, Path: path}
	if recursive {
		op.Mode = 1
	}
	return op
}

// RemoveWatches removes the watches of a kind from a znode.
func RemoveWatches(path string, kind jute.WatcherType) Op {
	return Op{Code: jute.OpRemoveWatches, Path: path, Mode: int32(kind)}
}

// Check compares the version of a znode. It is only for Multi.
func Check(path string, version int32) Op {
	return Op{Code: jute.OpCheck, Path: path, Version: version}
}

// Sync waits for the leader: reads that start after its result see everything that was committed
// before it.
func Sync(path string) Op { return Op{Code: jute.OpSync, Path: path} }

// Multi executes all of ops (Create, Delete, SetData, Check) or none.
func Multi(ops ...Op) Op { return Op{Code: jute.OpMulti, Ops: ops} }

// Result is the result of an Op.
type Result struct {
	// Err is nil, a jute.Code, ErrConnectionLoss, ErrSessionExpired, ErrClosed or a
	// context's error. A failed multi has the code of the op that failed.
	Err        error
	Path       string // create, sync; without the chroot
	Data       []byte
	Stat       jute.Stat
	Owner      jute.OwnerState // exists of an ephemeral znode
	Children   []string
	ACL        []jute.ACL
	Identities []jute.ClientInfo // whoAmI
	Results    []Result          // multi: one for each op
	Zxid       jute.Zxid         // of a write, or else the last one that the server had applied
}

package config

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
)

// Zoo is a checked zoo.cfg as plain values.
type Zoo struct {
	Values map[string]string // every key given, as written

	DataDir    string
	DataLogDir string // DataDir if it is not given

	ClientHost string // "" binds every interface
	ClientPort int    // -1: no client port configured

	SecureClientHost string
	SecureClientPort int           // -1: no port with TLS
	UnifiedPort      bool          // the client port takes clients with and without TLS
	TLS              *keystore.TLS // of the client ports; nil: none has TLS

	SuperDigest      string            // user:hash, "" if there is no super user
	SuperX509        string            // the owner of a certificate without restrictions, "" for none
	Passwords        map[string]string // of the users who can log in by SASL; nil: none can
	Kerberos         *kerberos.Config  // its users can log in by SASL instead; nil: there is none
	SuperUsers       []string          // the users of SASL without restrictions
	KeepFailedLogins bool              // clients whose login failed are served without an identity
	RequiredSchemes  []string          // a client needs an identity of one of them; nil: it needs none
	Audit            bool              // the log says who changed what

	TickTime               time.Duration
	InitLimit, SyncLimit   int // ticks
	MinSessionTimeout      time.Duration
	MaxSessionTimeout      time.Duration
	MaxClientConnections   int // per client IP; 0 = unlimited
	MaxConnections         int // 0 = unlimited
	GlobalOutstandingLimit int // 0 = unlimited
	MaxFrameBytes          int // jute.maxbuffer

	QuorumOnAllInterfaces bool
	AwaitAll              bool // a first start needs every member
	Reconfig              bool // clients can change the members
	ReconfigByAnyone      bool // whatever the ACL of /zookeeper/config says
	SeveralAddresses      bool // a member can have them
	Standalone            bool // a single member is no ensemble

	File        string          // that the keys were read from; "" if there is none
	DynamicFile string          // that a reconfig rewrites; "" if there is none
	MyID        uint64          // 1 when standalone without a server line
	Members     memberlist.List // empty or one: standalone

	MemberTLS        *keystore.TLS // between members; nil: none
	MembersDialPlain bool          // this member connects to others without TLS
	MembersAreMixed  bool          // others can connect with and without TLS
	MemberLogin      *MemberLogin  // nil: members do not log in
	CheckMemberHosts bool          // the certificate of a member that connects must be for its host

	FourLetterWhitelist []string // "*" = all
	SnapshotCount       int
	ContainerCheck      time.Duration
	ExtendedTypes       bool // nodes can have a time to live
	EnforceQuota        bool
	HTTPAddress         string // "": no HTTP server
	MetricsAddress      string // "": metrics are only at HTTPAddress
	AdminAddress        string // "": no admin server
	AdminURL            string
	AdminTLS            *keystore.TLS // nil: the admin server has none
	AdminUnified        bool          // it also answers without TLS
	AdminSnapshots      bool
	ReadOnlyMode        bool
	LocalSessions       bool
	UpgradeSessions     bool // a local session becomes global with its first ephemeral node
	TrustEmpty          bool // snapshot.trust.empty
}

const frameBytesMax = 50 << 20

// LoadZoo reads a zoo.cfg and dataDir/myid, and applies the overrides ("key=value"). An
// empty path means that there is no file. Errors and warnings are like those of LoadBroker.
func LoadZoo(path string, overrides []string, strict bool) (*Zoo, []Warning, error) {
	overrides = slices.Clone(overrides)
	for i := range overrides {
		overrides[i] = strings.TrimPrefix(overrides[i], "zookeeper.") // so that it wins over both spellings
	}
	values, err := load(path, overrides)
	if err != nil {
		return nil, nil, err
	}
	environment := os.Getenv
	if path != "" {
		if environment, err = AfterMemberScripts(filepath.Dir(path), os.ReadFile, environment); err != nil {
			return nil, nil, err
		}
	}
	AddMemberOptions(values, environment)
	settings, warnings, err := ParseZoo(values, strict)
	settings.File = path
	return settings, warnings, err
}

// ParseZoo checks the keys of a zoo.cfg. It reads dataDir/myid if there are several
// members, unless values has a myid.
func ParseZoo(values map[string]string, strict bool) (*Zoo, []Warning, error) {
	c := &Zoo{Members: map[uint64]Member{}}
	given, problems := withDynamicFile(bare(values))
	forgiven := forgive(given)
	s := newSettings(zooKeys, given, strict, "ZooKeeper", func(s *settings, name, value string) bool {
		return otherZooKey(s, c, name, value)
	})
	s.problems = append(s.problems, problems...)
	c.Values = s.values
	s.directories(c)
	s.clientPort(c)
	s.clientTLS(c)
	s.authentication(c)
	s.times(c)
	s.members(c, values["myid"])
	s.memberTLS(c)
	s.memberLogin(c)
	c.MaxClientConnections, c.MaxConnections = max(s.int("maxClientCnxns"), 0), max(s.int("maxCnxns"), 0)
	c.GlobalOutstandingLimit = s.int("globalOutstandingLimit")
	if c.MaxFrameBytes = s.int("jute.maxbuffer"); c.MaxFrameBytes > frameBytesMax {
		c.MaxFrameBytes = frameBytesMax
		s.warn("jute.maxbuffer", s.str("jute.maxbuffer"), "is more than members can send each other: 50 MiB is used")
	}
	c.ReadOnlyMode, c.TrustEmpty = s.bool("readonlymode.enabled"), s.bool("snapshot.trust.empty")
	c.LocalSessions, c.UpgradeSessions = s.bool("localSessionsEnabled"), s.bool("localSessionsUpgradingEnabled")
	c.FourLetterWhitelist = s.list("4lw.commands.whitelist")
	c.SnapshotCount = s.int("snapCount")
	c.QuorumOnAllInterfaces = s.bool("quorumListenOnAllIPs")
	c.AwaitAll = s.bool("understudy.first.start.awaits.all")
	c.ContainerCheck = time.Duration(s.int("znode.container.checkIntervalMs")) * time.Millisecond
	c.ExtendedTypes, c.EnforceQuota = s.bool("extendedTypesEnabled"), s.bool("enforceQuota")
	c.Reconfig, c.ReconfigByAnyone, c.Standalone = s.bool("reconfigEnabled"), s.str("skipACL") == "yes", s.bool("standaloneEnabled")
	c.HTTPAddress = s.str("understudy.http.address")
	if strings.HasSuffix(s.str("metricsProvider.className"), ".PrometheusMetricsProvider") {
		c.MetricsAddress = net.JoinHostPort(s.str("metricsProvider.httpHost"), s.str("metricsProvider.httpPort"))
	}
	s.adminServer(c)
	return c, append(s.warnings, forgiven...), s.err()
}

// optionalFeatures are keys whose wrong values do not stop a start: the feature stays off, and the
// protection on.
var optionalFeatures = map[string]string{
	"admin.forceHttps": "true", "admin.needClientAuth": "true", "admin.portUnification": "false",
	"admin.enableServer": "false", "admin.serverPort": "-1", "admin.snapshot.enabled": "false", "readonlymode.enabled": "false",
	"multiAddress.enabled": "false", "reconfigEnabled": "false", "snapshot.trust.empty": "false", "standaloneEnabled": "true",
	"localSessionsEnabled": "false", "localSessionsUpgradingEnabled": "false",
}

func forgive(values map[string]string) (warnings []Warning) {
	for _, k := range zooKeys.ordered {
		value, given := values[k.name]
		if instead := optionalFeatures[k.name]; given && instead != "" {
			if reason, _ := k.examine(value); reason != "" {
				values[k.name] = instead
				warnings = append(warnings, Warning{Key: k.name, Value: value, Message: reason + "; it counts as " + instead})
			}
		}
	}
	return warnings
}

// bare removes our own key myid, and the prefix of system properties: configurations have both NAME
// and zookeeper.NAME. NAME wins, because ZooKeeper ignores the other one in a file.
func bare(values map[string]string) map[string]string {
	bare := make(map[string]string, len(values))
	for name, value := range values {
		short, prefixed := strings.CutPrefix(name, "zookeeper.")
		if _, both := values[short]; name != "myid" && (!prefixed || !both) { // ours: --override myid=N replaces the file
			bare[short] = value
		}
	}
	return bare
}

func otherZooKey(s *settings, c *Zoo, name, value string) bool {
	if s.member(c, name, value) {
		return true
	}
	if strings.HasPrefix(name, "authProvider.") || strings.HasPrefix(name, "superUser.") {
		s.values[name] = value // see authentication
		return true
	}
	if instead := foreignTLSKeys[name]; instead != "" {
		s.warnings = append(s.warnings, Warning{Key: name, Message: "no such key, so that ZooKeeper ignores it, too; " + instead, Unknown: true})
		return true
	}
	for _, family := range memberPrefixes {
		if strings.HasPrefix(name, family.prefix) {
			if meant := ZooKey(strings.ReplaceAll(name, ".", "")); family.support == security && zooKeys.byName[meant] != nil {
				s.problems.add(name, "[hidden]", "no such key, so that ZooKeeper ignores it", "write "+meant+", or remove the line")
			} else if family.support == security {
				s.refuseSecurity(name, "[hidden]", family.text)
			} else {
				s.warn(name, "", "known to ZooKeeper, no effect here: it "+family.text)
			}
			return true
		}
	}
	return false
}

func (s *settings) directories(c *Zoo) {
	c.DataDir = s.str("dataDir")
	s.require(c.DataDir != "", "dataDir", "is not set", "name the directory for the data")
	if c.DataLogDir = s.str("dataLogDir"); c.DataLogDir == "" {
		c.DataLogDir = c.DataDir
	}
}

func (s *settings) clientPort(c *Zoo) {
	c.ClientPort = -1
	if _, given := s.text("clientPort"); given {
		c.ClientPort = s.int("clientPort")
	}
	c.ClientHost = strings.Trim(s.str("clientPortAddress"), "[]")
	s.require(c.ClientHost == "" || c.ClientPort >= 0, "clientPortAddress", "is set without clientPort", "set clientPort, for example 2181")
}

func (s *settings) times(c *Zoo) {
	c.TickTime = s.ms("tickTime")
	c.InitLimit, c.SyncLimit = s.int("initLimit"), s.int("syncLimit")
	c.MinSessionTimeout, c.MaxSessionTimeout = 2*c.TickTime, 20*c.TickTime
	if s.whole("minSessionTimeout") >= 0 {
		c.MinSessionTimeout = s.ms("minSessionTimeout")
	}
	if s.whole("maxSessionTimeout") >= 0 {
		c.MaxSessionTimeout = s.ms("maxSessionTimeout")
	}
	s.require(c.MinSessionTimeout <= c.MaxSessionTimeout, "minSessionTimeout", "is above maxSessionTimeout",
		"give at most "+strconv.FormatInt(c.MaxSessionTimeout.Milliseconds(), 10))
}

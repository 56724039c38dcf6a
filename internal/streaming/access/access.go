// Package access has the terms of Kafka's ACLs: principals, operations and resources. An Authorizer
// decides which operations a client may do.
package access

import (
	"encoding/binary"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Principal is the identity that a client has proved. The zero Principal means that the client has
// not authenticated yet.
type Principal struct {
	Type string // "User"
	Name string
}

// Anonymous is the principal of clients on listeners without authentication.
var Anonymous = Principal{Type: "User", Name: "ANONYMOUS"}

func (p Principal) String() string { return p.Type + ":" + p.Name }

// Origin describes the sender of requests. It is immutable: if a client authenticates again, its
// next requests have a new Origin.
type Origin struct {
	Principal Principal
	Listener  string   // the listener's name
	Address   net.Addr // the client's; nil if it has none
	Host      string   // HostOf(Address)
	ByToken   bool     // the client has authenticated with a delegation token
	Own       bool     // the client is this broker itself, which has all rights
	// SessionEnd is when the client has to authenticate again; zero if it need not.
	SessionEnd time.Time
}

// HostOf returns the host of an address as ACLs and descriptions of groups have it: in the form of
// Java's InetAddress.getHostAddress. An IPv6 address has eight numbers there, as in 0:0:0:0:0:0:0:1,
// and its zone is a number. The result is "" for nil.
func HostOf(address net.Addr) string {
	if address == nil {
		return ""
	}
	tcp, ok := address.(*net.TCPAddr)
	if !ok {
		host, _, err := net.SplitHostPort(address.String())
		if err != nil {
			return address.String()
		}
		return host
	}
	ip, ok := netip.AddrFromSlice(tcp.IP)
	if !ok || ip.Unmap().Is4() {
		return ip.Unmap().String()
	}
	var host strings.Builder
	for i, bytes := 0, ip.As16(); i < len(bytes); i += 2 {
		if i > 0 {
			host.WriteByte(':')
		}
		host.WriteString(strconv.FormatUint(uint64(binary.BigEndian.Uint16(bytes[i:])), 16))
	}
	if tcp.Zone != "" {
		host.WriteByte('%')
		if device, err := net.InterfaceByName(tcp.Zone); err == nil {
			host.WriteString(strconv.Itoa(device.Index))
		} else {
			host.WriteString(tcp.Zone)
		}
	}
	return host.String()
}

// Operation is what a client does with a resource. The numbers are Kafka's (AclOperation).
type Operation int8

const (
	Read            Operation = 3
	Write           Operation = 4
	Create          Operation = 5
	Delete          Operation = 6
	Alter           Operation = 7
	Describe        Operation = 8
	ClusterAction   Operation = 9 // requests between brokers
	DescribeConfigs Operation = 10
	AlterConfigs    Operation = 11
	IdempotentWrite Operation = 12
	CreateTokens    Operation = 13
	DescribeTokens  Operation = 14
	TwoPhaseCommit  Operation = 15 // of Kafka 4; no request here needs it
)

// Kind is a type of resource. The numbers are Kafka's (ResourceType).
type Kind int8

const (
	TopicKind           Kind = 2
	GroupKind           Kind = 3
	ClusterKind         Kind = 4
	TransactionalIDKind Kind = 5
	DelegationTokenKind Kind = 6
	UserKind            Kind = 7
)

// Supported has the operations that each kind of resource supports (AclEntry.supportedOperations).
var Supported = map[Kind][]Operation{
	TopicKind:           {Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs},
	GroupKind:           {Read, Delete, Describe},
	ClusterKind:         {Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite},
	TransactionalIDKind: {Write, Describe},
	DelegationTokenKind: {Describe},
	UserKind:            {CreateTokens, DescribeTokens},
}

// Resource is what a client needs permission for.
type Resource struct {
	Kind Kind
	Name string
}

// Cluster is the only resource of its kind.
var Cluster = Resource{ClusterKind, "kafka-cluster"}

// Topic, Group and TransactionalID name a resource of these kinds.
func Topic(name string) Resource         { return Resource{TopicKind, name} }
func Group(id string) Resource           { return Resource{GroupKind, id} }
func TransactionalID(id string) Resource { return Resource{TransactionalIDKind, id} }

// User names a user for whom others make delegation tokens.
func User(user Principal) Resource { return Resource{UserKind, user.String()} }

// Authorizer decides what clients may do. Its methods are called for each request, and
// concurrently.
type Authorizer interface {
	Allows(client *Origin, operation Operation, resource Resource) bool
	// AllowsAny reports whether there may be a resource of a kind with which the client may do the
	// operation.
	AllowsAny(client *Origin, operation Operation, kind Kind) bool
	// Denies reports whether the operation is forbidden explicitly, and not only for lack of a permission.
	Denies(client *Origin, operation Operation, resource Resource) bool
}

// Everybody is an Authorizer that allows everything, as Kafka does if none is configured.
type Everybody struct{}

func (Everybody) Allows(*Origin, Operation, Resource) bool { return true }
func (Everybody) AllowsAny(*Origin, Operation, Kind) bool  { return true }
func (Everybody) Denies(*Origin, Operation, Resource) bool { return false }

// Token is a delegation token without its password, which ZooKeeper does not have. Times are in
// milliseconds since 1970.
type Token struct {
	ID        string
	Owner     Principal // whom a client with the token is
	Requester Principal
	Renewers  []Principal // who may renew it, besides the owner
	IssueMs   int64
	MaxMs     int64 // the latest possible expiry
	ExpiryMs  int64
}

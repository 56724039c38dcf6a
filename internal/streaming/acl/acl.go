// Package acl evaluates Kafka's access control lists. Package registry stores the lists in
// ZooKeeper.
//
// A client may do something with a resource if an entry allows it and none denies it. If the
// resource has no entries at all, Table.AllowUnlisted decides. Super users may do everything.
package acl

import (
	"slices"
	"sort"
	"strings"

	"understudy/internal/streaming/access"
)

// PatternType determines which resources a pattern matches. The numbers are Kafka's (PatternType).
type PatternType int8

const (
	AnyPattern   PatternType = 1 // in filters: patterns of both types
	MatchPattern PatternType = 2 // in filters: all patterns that match the name
	Literal      PatternType = 3 // the resource with this name; Wildcard: all
	Prefixed     PatternType = 4 // the resources whose names begin with this name
)

// Wildcard as a literal name matches every resource, as a host every address, and as the name of a
// principal every client.
const Wildcard = "*"

// Anybody is the principal in entries for all clients.
const Anybody = "User:" + Wildcard

// Pattern names one resource or several.
type Pattern struct {
	Type PatternType
	Kind access.Kind
	Name string
}

// All is the operation of entries for every operation.
const All access.Operation = 2

// Entry allows or denies an operation to a client.
type Entry struct {
	Principal string           // User:alice
	Host      string           // an address, or Wildcard
	Operation access.Operation // 0, which no request needs, in an unreadable entry that allows something
	Deny      bool
	// Stored is the text of an unreadable entry, for example of a later release of Kafka; "" for
	// others. The other fields then deny whatever the entry may deny, and allow nothing.
	Stored string
}

// Binding is an entry of a pattern's list.
type Binding struct {
	Pattern
	Entry
}

// List has the entries of a pattern.
type List struct {
	Pattern
	Entries []Entry
}

// Client is the sender of a request.
type Client struct {
	Principal string
	Host      string // its address
}

// verdict combines the entries that concern a request.
type verdict struct {
	client                  Client
	operation               access.Operation
	listed, allowed, denied bool
}

// add takes a list of a Table, or nil. That of the cluster, or of all topics, can name thousands of principals.
func (v *verdict) add(list *List) {
	if list == nil {
		return
	}
	v.listed = true
	for _, principal := range [...]string{v.client.Principal, Anybody} {
		first := sort.Search(len(list.Entries), func(i int) bool { return list.Entries[i].Principal >= principal })
		for i := first; i < len(list.Entries) && list.Entries[i].Principal == principal; i++ {
			v.addEntry(&list.Entries[i])
		}
	}
}

func (v *verdict) addEntry(e *Entry) {
	switch {
	case e.Host != v.client.Host && e.Host != Wildcard:
	case e.Deny:
		v.denied = v.denied || e.Operation == v.operation || e.Operation == All
	case e.Operation == v.operation || e.Operation == All || slices.Contains(implied[v.operation], e.Operation):
		v.allowed = true
	}
}

// implied has the other operations that also allow an operation.
var implied = map[access.Operation][]access.Operation{
	access.Describe:        {access.Read, access.Write, access.Delete, access.Alter},
	access.DescribeConfigs: {access.AlterConfigs},
}

// Filter selects entries. Fields that are "", 0 or nil match everything.
type Filter struct {
	Type      PatternType
	Kind      access.Kind
	Name      *string
	Principal *string
	Host      *string
	Operation access.Operation
	Deny      *bool
}

// Matches reports whether the filter selects an entry.
func (f *Filter) Matches(b Binding) bool {
	return f.matchesPattern(b.Pattern) && (f.Principal == nil || *f.Principal == b.Principal) && (f.Host == nil || *f.Host == b.Host) &&
		(f.Operation == 0 || f.Operation == b.Operation) && (f.Deny == nil || *f.Deny == b.Deny)
}

func (f *Filter) matchesPattern(p Pattern) bool {
	if f.Kind != 0 && f.Kind != p.Kind {
		return false
	}
	switch {
	case f.Type == Literal || f.Type == Prefixed:
		return f.Type == p.Type && (f.Name == nil || *f.Name == p.Name)
	case f.Name == nil:
		return true
	case f.Type != MatchPattern:
		return *f.Name == p.Name
	case p.Type == Prefixed:
		return strings.HasPrefix(*f.Name, p.Name)
	}
	return *f.Name == p.Name || p.Name == Wildcard
}

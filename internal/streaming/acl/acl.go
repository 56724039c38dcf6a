// Package acl evaluates Kafka's access control lists. Package registry stores the lists in
// ZooKeeper.
//
// A client may do something with a resource if an entry allows it and none denies it. If the
// resource has no entries at all, Table.AllowUnlisted decides. Super users may do everything.
package acl

import (
	"slices"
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

// Table is the content of all lists. It does not change.
type Table struct {
	// SuperUsers may do everything.
	SuperUsers []string
	// AllowUnlisted allows everything on resources without an entry
	// (allow.everyone.if.no.acl.found).
	AllowUnlisted bool

	lists   map[Pattern][]Entry
	lengths map[access.Kind][]int // lengths of all prefixes in lists, ascending
}

// Empty reports whether there are no entries.
func (t *Table) Empty() bool { return len(t.lists) == 0 }

// NewTable indexes the entries by their pattern.
func NewTable(bindings []Binding, superUsers []string, allowUnlisted bool) *Table {
	t := &Table{SuperUsers: superUsers, AllowUnlisted: allowUnlisted, lists: map[Pattern][]Entry{}, lengths: map[access.Kind][]int{}}
	for _, b := range bindings {
		t.lists[b.Pattern] = append(t.lists[b.Pattern], b.Entry)
		if b.Type != Prefixed {
			continue
		}
		lengths := t.lengths[b.Kind]
		if at, found := slices.BinarySearch(lengths, len(b.Name)); !found {
			t.lengths[b.Kind] = slices.Insert(lengths, at, len(b.Name))
		}
	}
	return t
}

// Client is the sender of a request.
type Client struct {
	Principal string
	Host      string // its address
}

// Allows reports whether a client may do an operation with a resource.
func (t *Table) Allows(client Client, operation access.Operation, resource access.Resource) bool {
	if slices.Contains(t.SuperUsers, client.Principal) {
		return true
	}
	v := t.judge(client, operation, resource)
	if !v.listed {
		return t.AllowUnlisted
	}
	return v.allowed && !v.denied
}

// Denies reports whether an entry forbids a client an operation with a resource.
func (t *Table) Denies(client Client, operation access.Operation, resource access.Resource) bool {
	return !slices.Contains(t.SuperUsers, client.Principal) && t.judge(client, operation, resource).denied
}

func (t *Table) judge(client Client, operation access.Operation, resource access.Resource) verdict {
	v := verdict{client: client, operation: operation}
	v.add(t.lists[Pattern{Literal, resource.Kind, resource.Name}])
	v.add(t.lists[Pattern{Literal, resource.Kind, Wildcard}])
	for _, length := range t.lengths[resource.Kind] {
		if length > len(resource.Name) {
			break
		}
		v.add(t.lists[Pattern{Prefixed, resource.Kind, resource.Name[:length]}])
	}
	return v
}

// AllowsAny reports whether there may be a resource of a kind with which a client may do an
// operation.
func (t *Table) AllowsAny(client Client, operation access.Operation, kind access.Kind) bool {
	if slices.Contains(t.SuperUsers, client.Principal) {
		return true
	}
	for pattern, entries := range t.lists { // any order: one is enough
		if pattern.Kind != kind {
			continue
		}
		v := verdict{client: client, operation: operation}
		v.add(entries)
		if !v.allowed || v.denied {
			continue
		}
		// The pattern allows the operation. It counts unless another pattern denies all of its
		// resources.
		v.add(t.lists[Pattern{Literal, kind, Wildcard}])
		for _, length := range t.lengths[kind] {
			if length <= len(pattern.Name) && pattern.Name != Wildcard {
				v.add(t.lists[Pattern{Prefixed, kind, pattern.Name[:length]}])
			}
		}
		if !v.denied {
			return true
		}
	}
	// Some resources have no entry. AllowUnlisted holds for them, unless an entry denies all
	// resources.
	everything := verdict{client: client, operation: operation}
	everything.add(t.lists[Pattern{Literal, kind, Wildcard}])
	return t.AllowUnlisted && !everything.denied
}

// verdict combines the entries that concern a request.
type verdict struct {
	client                  Client
	operation               access.Operation
	listed, allowed, denied bool
}

func (v *verdict) add(entries []Entry) {
	for i := range entries {
		e := &entries[i]
		v.listed = true
		if e.Principal != v.client.Principal && e.Principal != Anybody || e.Host != v.client.Host && e.Host != Wildcard {
			continue
		}
		switch {
		case e.Deny:
			v.denied = v.denied || e.Operation == v.operation || e.Operation == All
		case e.Operation == v.operation || e.Operation == All || slices.Contains(implied[v.operation], e.Operation):
			v.allowed = true
		}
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

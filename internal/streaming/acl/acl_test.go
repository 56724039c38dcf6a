package acl

import (
	"fmt"
	"testing"

	"understudy/internal/streaming/access"
)

func newTable(bindings []Binding, superUsers []string, allowUnlisted bool) *Table {
	table, lists := &Table{SuperUsers: superUsers, AllowUnlisted: allowUnlisted}, map[Pattern][]Entry{}
	for _, b := range bindings {
		lists[b.Pattern] = append(lists[b.Pattern], b.Entry)
		table = table.With(List{b.Pattern, lists[b.Pattern]})
	}
	return table
}

func TestAllows(t *testing.T) {
	const alice, bob = "User:alice", "User:bob"
	allow := func(kind PatternType, name, principal string, operation access.Operation) Binding {
		return Binding{Pattern{kind, access.TopicKind, name}, Entry{Principal: principal, Host: Wildcard, Operation: operation}}
	}
	deny := func(kind PatternType, name, principal string, operation access.Operation) Binding {
		b := allow(kind, name, principal, operation)
		b.Deny = true
		return b
	}
	from := func(b Binding, host string) Binding {
		b.Host = host
		return b
	}
	table := newTable([]Binding{
		allow(Literal, "songs", alice, access.Read),
		allow(Prefixed, "log-", alice, All),
		deny(Literal, "log-secret", Anybody, access.Read),
		allow(Literal, "open", Anybody, access.Write),
		from(allow(Literal, "near", bob, access.Read), "10.0.0.1"),
		allow(Literal, "settings", bob, access.AlterConfigs),
		deny(Prefixed, "log-", bob, All),
	}, []string{"User:admin"}, false)
	for _, test := range []struct {
		principal string
		operation access.Operation
		topic     string
		want      bool
	}{
		{alice, access.Read, "songs", true},
		{alice, access.Describe, "songs", true}, // follows from Read
		{alice, access.Write, "songs", false},
		{alice, access.Write, "log-1", true},
		{alice, access.Read, "log-secret", false},
		{alice, access.Write, "log-secret", true},
		{alice, access.Read, "lo", false},
		{bob, access.Write, "open", true},
		{bob, access.Read, "near", true},
		{alice, access.Read, "near", false},
		{bob, access.DescribeConfigs, "settings", true},
		{bob, access.Write, "log-1", false},
		{bob, access.Write, "unlisted", false},
		{"User:admin", access.Delete, "log-secret", true},
	} {
		client := Client{test.principal, "10.0.0.1"}
		if got := table.Allows(client, test.operation, access.Topic(test.topic)); got != test.want {
			t.Errorf("%s, operation %d, topic %s: %v", test.principal, test.operation, test.topic, got)
		}
	}
	if table.Allows(Client{bob, "10.0.0.2"}, access.Read, access.Topic("near")) {
		t.Error("the host does not count")
	}
	if !table.AllowsAny(Client{alice, "h"}, access.Write, access.TopicKind) || table.AllowsAny(Client{"User:eve", "h"}, access.Read, access.TopicKind) {
		t.Error("AllowsAny is wrong")
	}
	lenient := newTable([]Binding{deny(Literal, "x", alice, All)}, nil, true)
	if !lenient.Allows(Client{alice, "h"}, access.Read, access.Topic("y")) || lenient.Allows(Client{bob, "h"}, access.Read, access.Topic("x")) {
		t.Error("allow.everyone.if.no.acl.found concerns resources without any entry, and only those")
	}
}

func TestFilter(t *testing.T) {
	text := func(s string) *string { return &s }
	prefix := Binding{Pattern: Pattern{Prefixed, access.TopicKind, "log-"}}
	all := Binding{Pattern: Pattern{Literal, access.TopicKind, Wildcard}}
	for i, test := range []struct {
		filter Filter
		b      Binding
		want   bool
	}{
		{Filter{Type: AnyPattern}, prefix, true},
		{Filter{Type: Literal, Name: text("log-")}, prefix, false},
		{Filter{Type: AnyPattern, Name: text("log-")}, prefix, true},
		{Filter{Type: MatchPattern, Name: text("log-1")}, prefix, true},
		{Filter{Type: MatchPattern, Name: text("log-1")}, all, true},
		{Filter{Type: AnyPattern, Name: text("log-1")}, all, false},
		{Filter{Type: AnyPattern, Kind: access.GroupKind}, all, false},
	} {
		if got := test.filter.Matches(test.b); got != test.want {
			t.Errorf("case %d: %v", i, got)
		}
	}
}

// A decision costs about the same with many entries.
func BenchmarkAllows(b *testing.B) {
	for _, count := range []int{1, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			bindings := make([]Binding, count)
			for i := range bindings {
				bindings[i] = Binding{
					Pattern{Literal, access.TopicKind, fmt.Sprint("topic-", i)}, Entry{Principal: "User:alice", Host: Wildcard, Operation: access.Write},
				}
			}
			table := newTable(bindings, nil, false)
			for b.Loop() {
				if !table.Allows(Client{"User:alice", "127.0.0.1"}, access.Write, access.Topic("topic-0")) {
					b.Fatal("not allowed")
				}
			}
		})
	}
}

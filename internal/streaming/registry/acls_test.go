package registry

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
)

// aclRegistry returns a registry that writes its log to the builder.
func aclRegistry(t *testing.T, log *strings.Builder) (*Registry, *zkclient.Client) {
	t.Helper()
	client, _ := connect(t, ensemble(t))
	r := New(client, slog.New(slog.NewTextHandler(log, nil)))
	must.NoError(t, r.EnsureACLPaths(t.Context()))
	return r, client
}

func add(entry acl.Entry) func([]acl.Entry) []acl.Entry {
	return func(entries []acl.Entry) []acl.Entry { return append(entries, entry) }
}

func TestUsersGetTheirZnodeWithTheFirstList(t *testing.T) {
	r, client := aclRegistry(t, new(strings.Builder))
	for patternType, root := range aclRoots {
		kinds := client.Do(t.Context(), zkclient.Children(root, false)).Children
		if slices.Sort(kinds); !slices.Equal(kinds, []string{"Cluster", "DelegationToken", "Group", "Topic", "TransactionalId"}) {
			t.Errorf("%s has other kinds than Kafka 1.1: %v", root, kinds)
		}
		want := acl.Binding{
			Pattern: acl.Pattern{Type: patternType, Kind: access.UserKind, Name: "User:bob"},
			Entry:   acl.Entry{Principal: "User:alice", Host: acl.Wildcard, Operation: access.CreateTokens},
		}
		must.NoError(t, r.ChangeACL(t.Context(), want.Pattern, add(want.Entry)))
		if bindings, err := r.ACLs(t.Context()); err != nil || !slices.Contains(bindings, want) {
			t.Errorf("%v, %v", bindings, err)
		}
	}
}

// An entry that this release cannot read costs only that entry. It allows nothing, denies whatever
// it may deny, and stays in the znode when other entries change.
func TestUnreadableACLs(t *testing.T) {
	var log strings.Builder
	r, client := aclRegistry(t, &log)
	store := func(path, data string) {
		t.Helper()
		must.NoError(t, client.Do(t.Context(), zkclient.Create(path, []byte(data), zkclient.Persistent)).Err)
	}
	const future = `{"principal":"User:eve","permissionType":"Allow","operation":"Teleport","host":"*"}`
	const vague = `{"principal":"User:mallory","permissionType":"Forbid","operation":"Read","host":"*"}`
	store("/kafka-acl/Topic/songs",
		`{"version":1,"acls":[`+future+`,{"principal":"User:alice","permissionType":"Allow","operation":"Read","host":"*"},`+vague+`]}`)
	store("/kafka-acl/Topic/broken", `{"version":1,"acls":`)
	store("/kafka-acl/Topic/odd", `{"version":1,"acls":[7,{"principal":"User:alice","permissionType":"Allow","operation":"All","host":"*"}]}`)

	allowed := func(user string, operation access.Operation, topic string) bool {
		t.Helper()
		lists, err := r.listsOfType(t.Context(), acl.Literal)
		must.NoError(t, err)
		table := &acl.Table{AllowUnlisted: true}
		return table.With(lists...).Allows(acl.Client{Principal: "User:" + user, Host: "10.0.0.1"}, operation, access.Topic(topic))
	}
	check := func() {
		t.Helper()
		for _, c := range []struct {
			user  string
			topic string
			want  bool
		}{
			{"alice", "songs", true}, {"eve", "songs", false}, {"mallory", "songs", false}, {"alice", "broken", false},
			{"alice", "odd", false}, {"alice", "unlisted", true},
		} {
			if got := allowed(c.user, access.Read, c.topic); got != c.want {
				t.Errorf("%s may read %s: %v", c.user, c.topic, got)
			}
		}
	}
	check()
	for _, path := range []string{"/kafka-acl/Topic/songs", "/kafka-acl/Topic/broken", "/kafka-acl/Topic/odd"} {
		if !strings.Contains(log.String(), path) {
			t.Errorf("the log does not name %s", path)
		}
	}

	songs := acl.Pattern{Type: acl.Literal, Kind: access.TopicKind, Name: "songs"}
	bob := acl.Entry{Principal: "User:bob", Host: "*", Operation: access.Write}
	must.NoError(t, r.ChangeACL(t.Context(), songs, add(bob)))
	check()
	if !allowed("bob", access.Write, "songs") {
		t.Error("the new entry has no effect")
	}
	data := string(client.Do(t.Context(), zkclient.GetData("/kafka-acl/Topic/songs", false)).Data)
	if !strings.Contains(data, future) || !strings.Contains(data, vague) {
		t.Errorf("the unreadable entries are gone: %s", data)
	}

	// An unreadable document can only be deleted.
	broken := acl.Pattern{Type: acl.Literal, Kind: access.TopicKind, Name: "broken"}
	if err := r.ChangeACL(t.Context(), broken, add(bob)); err == nil {
		t.Error("an entry was added to an unreadable document")
	}
	if err := r.ChangeACL(t.Context(), broken, func([]acl.Entry) []acl.Entry { return nil }); err != nil {
		t.Error(err)
	}
	if !allowed("alice", access.Read, "broken") {
		t.Error("the unreadable document is still there")
	}
}

// Everything that ChangeACL accepts can be read again. Names that would reach other znodes, or that
// ZooKeeper refuses, are errors of the client.
func TestNamesOfACLs(t *testing.T) {
	r, client := aclRegistry(t, new(strings.Builder))
	entry := acl.Entry{Principal: "User:alice", Host: "*", Operation: access.Read}
	for _, name := range []string{"team", "*", "with space", `"quoted"`, "ünïcode", "a,b:c=d", "<default>", "%2F", "...", strings.Repeat("x", 5000)} {
		for _, patternType := range []acl.PatternType{acl.Literal, acl.Prefixed} {
			pattern := acl.Pattern{Type: patternType, Kind: access.GroupKind, Name: name}
			if err := r.ChangeACL(t.Context(), pattern, add(entry)); err != nil {
				t.Errorf("%.20q: %v", name, err)
			}
			bindings, err := r.ACLs(t.Context())
			if err != nil || !slices.Contains(bindings, acl.Binding{Pattern: pattern, Entry: entry}) {
				t.Errorf("%.20q cannot be read: %v", name, err)
			}
		}
	}
	for _, name := range []string{"team/pay", "/", "team/", ".", "..", "a\x00b", "a\nb", "\u0085", "\ufffd", "🎵"} {
		err := r.ChangeACL(t.Context(), acl.Pattern{Type: acl.Literal, Kind: access.GroupKind, Name: name}, add(entry))
		if !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("%q: %v", name, err)
		}
	}
	// Other programs may have created znodes below a list. It can still be emptied.
	must.NoError(t, client.Do(context.Background(), zkclient.Create("/kafka-acl/Group/team/pay", nil, zkclient.Persistent)).Err)
	team := acl.Pattern{Type: acl.Literal, Kind: access.GroupKind, Name: "team"}
	if err := r.ChangeACL(t.Context(), team, func([]acl.Entry) []acl.Entry { return nil }); err != nil {
		t.Error(err)
	}
	bindings, err := r.ACLs(t.Context())
	if err != nil || slices.ContainsFunc(bindings, func(b acl.Binding) bool { return b.Pattern == team }) {
		t.Errorf("the list is not empty: %v", err)
	}
}

package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/refusal"
)

// Kafka stores ACLs with literal and with prefixed patterns under different znodes. It announces
// their changes in different formats (ZkData: ZkAclStore, LiteralAclChangeStore,
// ExtendedAclChangeStore).
const (
	pathACLs               = "/kafka-acl" // also the generation of all ACLs; see change
	pathACLChanges         = "/kafka-acl-changes"
	pathExtendedACLChanges = "/kafka-acl-extended-changes"
)

var (
	aclRoots          = map[acl.PatternType]string{acl.Literal: pathACLs, acl.Prefixed: "/kafka-acl-extended/prefixed"}
	aclChangePrefixes = map[acl.PatternType]string{acl.Literal: pathACLChanges + "/acl_changes_", acl.Prefixed: pathExtendedACLChanges + "/acl_changes_"}
)

// The names of resource kinds and operations in znodes.
var (
	aclKinds = map[access.Kind]string{
		access.TopicKind: "Topic", access.GroupKind: "Group", access.ClusterKind: "Cluster", access.TransactionalIDKind: "TransactionalId",
		access.DelegationTokenKind: "DelegationToken", access.UserKind: "User",
	}
	aclOperations = map[access.Operation]string{
		acl.All: "All", access.Read: "Read", access.Write: "Write", access.Create: "Create", access.Delete: "Delete", access.Alter: "Alter",
		access.Describe: "Describe", access.ClusterAction: "ClusterAction", access.DescribeConfigs: "DescribeConfigs",
		access.AlterConfigs: "AlterConfigs", access.IdempotentWrite: "IdempotentWrite",
		access.CreateTokens: "CreateTokens", access.DescribeTokens: "DescribeTokens",
		access.TwoPhaseCommit: "TwoPhaseCommit",
	}
)

func aclPath(p acl.Pattern) string { return aclRoots[p.Type] + "/" + aclKinds[p.Kind] + "/" + p.Name }

type aclDocument struct {
	Version int               `json:"version"`
	ACLs    []json.RawMessage `json:"acls"`
}

type aclEntry struct {
	Principal  string `json:"principal"`
	Permission string `json:"permissionType"`
	Operation  string `json:"operation"`
	Host       string `json:"host"`
}

func encodeACL(entries []acl.Entry) ([]byte, error) {
	document := aclDocument{Version: 1, ACLs: []json.RawMessage{}}
	for _, e := range entries {
		if e.Stored != "" {
			document.ACLs = append(document.ACLs, json.RawMessage(e.Stored))
			continue
		}
		permission := "Allow"
		if e.Deny {
			permission = "Deny"
		}
		text, err := json.Marshal(aclEntry{e.Principal, permission, aclOperations[e.Operation], e.Host})
		if err != nil {
			return nil, err
		}
		document.ACLs = append(document.ACLs, text)
	}
	return json.Marshal(document)
}

// decodeACL returns a pattern's entries. If the whole document is unreadable, the result is an error
// and one entry that denies everything: the document may have denied something.
func decodeACL(path string, data []byte) ([]acl.Entry, error) {
	var document aclDocument
	if err := json.Unmarshal(data, &document); err != nil {
		return []acl.Entry{{Principal: acl.Anybody, Host: acl.Wildcard, Operation: acl.All, Deny: true, Stored: string(data)}}, malformed(path, data, err)
	}
	var entries []acl.Entry
	for _, text := range document.ACLs {
		entries = append(entries, decodeACLEntry(text))
	}
	return entries, nil
}

func decodeACLEntry(text []byte) acl.Entry {
	var e aclEntry
	err := json.Unmarshal(text, &e)
	allow := strings.EqualFold(e.Permission, "Allow")
	entry := acl.Entry{Principal: e.Principal, Host: e.Host, Deny: !allow}
	for operation, name := range aclOperations { // any order: names are unique
		if strings.EqualFold(name, e.Operation) {
			entry.Operation = operation
		}
	}
	named := strings.Contains(e.Principal, ":")
	if err == nil && entry.Operation != 0 && named && e.Host != "" && (allow || strings.EqualFold(e.Permission, "Deny")) {
		return entry
	}
	entry.Stored = string(text)
	if allow {
		entry.Operation = 0
		return entry
	}
	if entry.Operation == 0 {
		entry.Operation = acl.All
	}
	if !named {
		entry.Principal = acl.Anybody
	}
	if e.Host == "" {
		entry.Host = acl.Wildcard
	}
	return entry
}

// EnsureACLPaths creates the parent znodes of ACLs, if they are missing. Those for users come with their first list:
// Kafka 1.1's broker and kafka-acls fail at a kind that they do not know.
func (r *Registry) EnsureACLPaths(ctx context.Context) error {
	paths := []string{pathACLs, "/kafka-acl-extended", "/kafka-acl-extended/prefixed", pathACLChanges, pathExtendedACLChanges}
	for _, root := range aclRoots {
		for kind, name := range aclKinds {
			if kind != access.UserKind {
				paths = append(paths, root+"/"+name)
			}
		}
	}
	slices.Sort(paths) // parents stay first
	return r.ensure(ctx, paths)
}

// ACLs reads all ACLs.
func (r *Registry) ACLs(ctx context.Context) (bindings []acl.Binding, err error) {
	for _, patternType := range slices.Sorted(maps.Keys(aclRoots)) {
		lists, err := r.listsOfType(ctx, patternType)
		if err != nil {
			return nil, err
		}
		for _, list := range lists {
			for _, entry := range list.Entries {
				bindings = append(bindings, acl.Binding{Pattern: list.Pattern, Entry: entry})
			}
		}
	}
	return bindings, nil
}

func (r *Registry) listsOfType(ctx context.Context, patternType acl.PatternType) ([]acl.List, error) {
	kinds := slices.Sorted(maps.Keys(aclKinds))
	ops := make([]Op, len(kinds))
	for i, kind := range kinds {
		ops[i] = Op{Kind: OpChildren, Path: aclRoots[patternType] + "/" + aclKinds[kind]}
	}
	var patterns []acl.Pattern
	for i, result := range r.Execute(ctx, nil, ops) {
		if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
			return nil, fmt.Errorf("list %s: %w", ops[i].Path, result.Err)
		}
		for _, name := range result.Children {
			patterns = append(patterns, acl.Pattern{Type: patternType, Kind: kinds[i], Name: name})
		}
	}
	return r.listsOf(ctx, patterns)
}

// listsOf returns a list for each pattern. It has no entries if the pattern has no znode, or cannot have one.
func (r *Registry) listsOf(ctx context.Context, patterns []acl.Pattern) ([]acl.List, error) {
	ops, lists := make([]Op, len(patterns)), make([]acl.List, len(patterns))
	for i, pattern := range patterns {
		ops[i], lists[i].Pattern = Op{Kind: OpGet, Path: aclPath(pattern)}, pattern
	}
	for i, result := range r.readInParts(ctx, ops) {
		if errors.Is(result.Err, ErrNoNode) || errors.Is(result.Err, jute.BadArguments) {
			continue
		}
		if result.Err != nil {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
		entries, err := decodeACL(ops[i].Path, result.Data)
		for _, entry := range entries {
			if entry.Stored != "" {
				r.logger.Warn("an access control list has an unreadable entry, which allows nothing and denies what it may deny",
					"path", ops[i].Path, "entry", entry.Stored, "error", err)
			}
		}
		lists[i].Entries = entries
	}
	return lists, nil
}

// ACLChanges returns a follower of the ACLs whose patterns have a type. It calls use with the lists that have changed. With
// all, these are all lists of the type: at first, and if the follower does not know which ones have changed.
func (r *Registry) ACLChanges(patternType acl.PatternType, use func(lists []acl.List, all bool)) *Changes {
	return r.changes(aclChangePrefixes[patternType], func(ctx context.Context, notifications [][]byte) (err error) {
		patterns := r.patternsIn(notifications, patternType)
		var lists []acl.List
		if patterns == nil {
			lists, err = r.listsOfType(ctx, patternType)
		} else {
			lists, err = r.listsOf(ctx, patterns)
		}
		if err == nil {
			use(lists, patterns == nil)
		}
		return err
	})
}

// patternsIn returns each pattern once. It returns nil if a notification is unreadable, because that may revoke a right.
func (r *Registry) patternsIn(notifications [][]byte, patternType acl.PatternType) (patterns []acl.Pattern) {
	for _, notification := range notifications {
		pattern, readable := decodeACLChange(notification, patternType)
		if !readable {
			r.logger.Warn("reading all access control lists again, because a notification is unreadable", "notification", string(notification))
			return nil
		}
		if !slices.Contains(patterns, pattern) {
			patterns = append(patterns, pattern)
		}
	}
	return patterns
}

// ChangeACL replaces a pattern's entries with the result of edit, and notifies all brokers. If
// another broker writes the entries in the meantime, ChangeACL reads them and calls edit again. A
// pattern whose name cannot be that of a znode is refused.
func (r *Registry) ChangeACL(ctx context.Context, pattern acl.Pattern, edit func([]acl.Entry) []acl.Entry) error {
	if strings.Contains(pattern.Name, "/") {
		return refusal.New(kerr.InvalidRequest, "The name of a resource with access control lists cannot have a slash")
	}
	path := aclPath(pattern)
	return r.apply(ctx, &change{path: path, generation: pathACLs, notification: aclNotification(pattern), edit: func(read *OpResult) (content, error) {
		var entries []acl.Entry
		var unreadable error
		if read.Err == nil {
			entries, unreadable = decodeACL(path, read.Data)
		}
		next := edit(slices.Clone(entries))
		switch {
		case len(next) > 0 && slices.Equal(next, entries):
			return content{data: read.Data}, nil
		case len(next) > 0 && unreadable != nil: // nothing can be added to such a document, but it can be deleted
			return content{}, unreadable
		}
		data, err := encodeACL(next)
		return content{data, len(next) == 0}, err
	}})
}

// VoidPendingACLs makes the changes of ACLs fail that are still on their way to the ensemble. A deletion by a filter
// begins with it: a grant whose sender has given up must not arrive after the filter has found nothing.
func (r *Registry) VoidPendingACLs(ctx context.Context) error {
	if err := r.do(ctx, nextGeneration(pathACLs)).Err; err != nil {
		return fmt.Errorf("write %s: %w", pathACLs, err)
	}
	return nil
}

// aclChangeDocument is the notification for a prefixed pattern. That for a literal one is KIND:name.
type aclChangeDocument struct {
	Version int    `json:"version"`
	Kind    string `json:"resourceType"`
	Name    string `json:"name"`
	Type    string `json:"patternType"`
}

func aclNotification(pattern acl.Pattern) zkclient.Op {
	kind := kmsg.ACLResourceType(pattern.Kind).String()
	data := []byte(kind + ":" + pattern.Name)
	if pattern.Type == acl.Prefixed {
		data = mustMarshal(aclChangeDocument{1, kind, pattern.Name, "PREFIXED"})
	}
	return zkclient.CreateSequential(aclChangePrefixes[pattern.Type], data)
}

// decodeACLChange accepts a kind as TRANSACTIONAL_ID, and as TransactionalId, which older releases of Kafka write.
func decodeACLChange(data []byte, patternType acl.PatternType) (_ acl.Pattern, readable bool) {
	var document aclChangeDocument
	if patternType == acl.Literal {
		document.Kind, document.Name, readable = strings.Cut(string(data), ":")
	} else {
		readable = json.Unmarshal(data, &document) == nil && strings.EqualFold(document.Type, "PREFIXED")
	}
	for kind, name := range aclKinds { // any order: names are unique
		if strings.EqualFold(name, strings.ReplaceAll(document.Kind, "_", "")) {
			return acl.Pattern{Type: patternType, Kind: kind, Name: document.Name}, readable
		}
	}
	return acl.Pattern{}, false
}

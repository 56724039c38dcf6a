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
	aclChangePrefix        = "/acl_changes_"
)

var aclRoots = map[acl.PatternType]string{acl.Literal: pathACLs, acl.Prefixed: "/kafka-acl-extended/prefixed"}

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

// ACLs reads all ACLs. Before that, it sets watches on the change notifications. IsACLChange
// recognises the events of these watches.
func (r *Registry) ACLs(ctx context.Context) ([]acl.Binding, error) {
	for _, path := range []string{pathACLChanges, pathExtendedACLChanges} {
		changes, err := r.contents(ctx, path, true)
		if err != nil {
			return nil, fmt.Errorf("follow the changes of ACLs: %w", err)
		}
		r.deleteOld(ctx, changes)
	}
	var patterns []acl.Pattern
	var lists, reads []Op
	for _, kind := range slices.Sorted(maps.Keys(aclKinds)) {
		for _, patternType := range slices.Sorted(maps.Keys(aclRoots)) {
			patterns = append(patterns, acl.Pattern{Type: patternType, Kind: kind})
			lists = append(lists, Op{Kind: OpChildren, Path: strings.TrimSuffix(aclPath(acl.Pattern{Type: patternType, Kind: kind}), "/")})
		}
	}
	var found []acl.Pattern
	for i, result := range r.Execute(ctx, nil, lists) {
		if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
			return nil, fmt.Errorf("list %s: %w", lists[i].Path, result.Err)
		}
		for _, name := range result.Children {
			pattern := acl.Pattern{Type: patterns[i].Type, Kind: patterns[i].Kind, Name: name}
			found, reads = append(found, pattern), append(reads, Op{Kind: OpGet, Path: aclPath(pattern)})
		}
	}
	var bindings []acl.Binding
	for i, result := range r.Execute(ctx, nil, reads) {
		if errors.Is(result.Err, ErrNoNode) {
			continue
		}
		if result.Err != nil {
			return nil, fmt.Errorf("read %s: %w", reads[i].Path, result.Err)
		}
		entries, err := decodeACL(reads[i].Path, result.Data)
		for _, entry := range entries {
			if entry.Stored != "" {
				r.logger.Warn("an access control list has an unreadable entry, which allows nothing and denies what it may deny",
					"path", reads[i].Path, "entry", entry.Stored, "error", err)
			}
			bindings = append(bindings, acl.Binding{Pattern: found[i], Entry: entry})
		}
	}
	return bindings, nil
}

// IsACLChange reports whether an event announces a change of ACLs. The caller then reads them
// again.
func IsACLChange(event zkclient.Event) bool {
	return event.Path == pathACLChanges || event.Path == pathExtendedACLChanges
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

func aclNotification(pattern acl.Pattern) zkclient.Op {
	kind := strings.ToUpper(aclKinds[pattern.Kind])
	if pattern.Kind == access.TransactionalIDKind {
		kind = "TRANSACTIONAL_ID"
	}
	if pattern.Type != acl.Prefixed {
		return zkclient.CreateSequential(pathACLChanges+aclChangePrefix, []byte(kind+":"+pattern.Name))
	}
	return zkclient.CreateSequential(pathExtendedACLChanges+aclChangePrefix, mustMarshal(struct {
		Version int    `json:"version"`
		Kind    string `json:"resourceType"`
		Name    string `json:"name"`
		Type    string `json:"patternType"`
	}{1, kind, pattern.Name, "PREFIXED"}))
}

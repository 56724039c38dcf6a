package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/admin"
)

// aclRow has the operations that a principal may or may not do with some resources.
type aclRow struct {
	Principal, Host string
	Denied          bool
	Kind, Name      string // of the resources
	Prefixed        bool
	Operations      []string
}

type aclList struct {
	pager
	Rows     []aclRow
	Disabled bool   // the cluster has no authorizer
	Open     string // whether a resource without entries is open to all: true, false, or "" if that is not known
}

func showACLs(ctx context.Context, r *request) (*page, error) {
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	lists, err := admin.ListACLs(ctx, client, nil)
	list := aclList{Disabled: errors.Is(err, kerr.SecurityDisabled)}
	if err != nil && !list.Disabled {
		return nil, err
	}
	rows := aclRows(lists)
	list.Rows, list.pager = paged(r, findACLs(rows, strings.TrimSpace(r.URL.Query().Get("q"))), len(rows))
	if r.brokers != nil {
		list.Open = openWithoutACLs(ctx, client, r.brokers.Controller)
	}
	return &page{Title: "ACLs", Section: "acls", Body: list}, nil
}

// openWithoutACLs returns "" if the broker does not tell: Apache's hide the settings of authorizers.
func openWithoutACLs(ctx context.Context, client *admin.Client, broker int32) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	settings, _ := admin.DescribeSettings(ctx, client, admin.Resource{Kind: "broker", Name: fmt.Sprint(broker)}, true)
	for _, setting := range settings {
		if setting.Key == "allow.everyone.if.no.acl.found" {
			return strings.ToLower(setting.MaybeValue())
		}
	}
	return ""
}

// findACLs returns the rows that can apply to a query, which may name a user or a resource. A permission never
// comes without the denials that limit it.
func findACLs(rows []aclRow, query string) []aclRow {
	matches := search(query)
	found := func(row aclRow) bool {
		return row.Principal == everyUser || row.covers(query) && !strings.HasPrefix(query, "User:") ||
			matches(strings.Join(append([]string{row.Principal, row.Host, row.Kind, row.Name}, row.Operations...), " "))
	}
	allowed := slices.DeleteFunc(slices.Clone(rows), func(row aclRow) bool { return row.Denied || !found(row) })
	return slices.DeleteFunc(slices.Clone(rows), func(row aclRow) bool {
		return !found(row) && (!row.Denied || !slices.ContainsFunc(allowed, row.overlaps))
	})
}

const everyUser = "User:*"

// covers reports whether the row applies to a resource.
func (row *aclRow) covers(name string) bool {
	return row.Name == name || row.Prefixed && strings.HasPrefix(name, row.Name) || !row.Prefixed && row.Name == "*"
}

func (row *aclRow) overlaps(other aclRow) bool {
	return (row.Principal == other.Principal || other.Principal == everyUser) && row.Kind == other.Kind &&
		(row.covers(other.Name) || other.covers(row.Name))
}

// aclRows sorts by principal. Denials come first, because they win.
func aclRows(lists []admin.ACLList) []aclRow {
	word := func(constant string) string { return strings.ToLower(strings.ReplaceAll(constant, "_", " ")) }
	var rows []aclRow
	for _, list := range lists {
		first := len(rows)
		for _, entry := range list.Entries {
			denied := entry.Permission == kmsg.ACLPermissionTypeDeny
			at := slices.IndexFunc(rows[first:], func(row aclRow) bool {
				return row.Principal == entry.Principal && row.Host == entry.Host && row.Denied == denied
			})
			if at < 0 {
				at, rows = len(rows)-first, append(rows, aclRow{
					Principal: entry.Principal, Host: entry.Host, Denied: denied, Kind: word(list.Resources.Kind.String()),
					Name: list.Resources.Name, Prefixed: list.Resources.Pattern == kmsg.ACLResourcePatternTypePrefixed,
				})
			}
			row := &rows[first+at]
			row.Operations = append(row.Operations, word(entry.Operation.String()))
			slices.Sort(row.Operations)
		}
	}
	slices.SortFunc(rows, func(a, b aclRow) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), lastIf(b.Denied)-lastIf(a.Denied), cmp.Compare(a.Kind, b.Kind),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host))
	})
	return rows
}

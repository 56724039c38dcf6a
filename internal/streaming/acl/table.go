package acl

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/access"
)

// Table is the content of all lists. It does not change, so requests use it without a lock. The cost of a decision,
// of a change, and of a filter with a name or a principal does not depend on the other lists.
type Table struct {
	// SuperUsers may do everything.
	SuperUsers []string
	// AllowUnlisted allows everything on resources without an entry
	// (allow.everyone.if.no.acl.found).
	AllowUnlisted bool

	indexes map[class]index // none is empty
}

// class is a Pattern without its name.
type class struct {
	Type PatternType
	Kind access.Kind
}

// index has the lists of a class. Their entries are sorted by principal.
type index struct {
	byName  *tree
	byEntry *tree // by entryKey and name, for each entry
}

// entryKey begins with the principal's textKey. No such key is a prefix of another one.
func entryKey(e *Entry) string {
	return textKey(e.Principal) + textKey(e.Host) + strconv.FormatBool(e.Deny) + string([]byte{byte(e.Operation)})
}

func textKey(text string) string { return strconv.Itoa(len(text)) + ":" + text }

// Empty reports whether there are no entries.
func (t *Table) Empty() bool { return len(t.indexes) == 0 }

// With returns a table in which some lists replace those of their patterns. A list without entries removes one.
func (t *Table) With(lists ...List) *Table {
	next := t.clone()
	for _, list := range lists {
		at := class{list.Type, list.Kind}
		if next.indexes[at] = next.indexes[at].with(list); next.indexes[at].byName == nil {
			delete(next.indexes, at)
		}
	}
	return next
}

// Without returns a table without the lists of a type.
func (t *Table) Without(patternType PatternType) *Table {
	next := t.clone()
	maps.DeleteFunc(next.indexes, func(at class, _ index) bool { return at.Type == patternType })
	return next
}

func (t *Table) clone() *Table {
	next := *t
	next.indexes = map[class]index{}
	maps.Copy(next.indexes, t.indexes)
	return &next
}

func (x index) with(list List) index {
	if old := x.byName.get(list.Name); old != nil {
		for i := range old.Entries {
			x.byEntry = x.byEntry.with(entryKey(&old.Entries[i])+list.Name, nil)
		}
	}
	if len(list.Entries) == 0 {
		x.byName = x.byName.with(list.Name, nil)
		return x
	}
	list.Entries = slices.Clone(list.Entries)
	slices.SortStableFunc(list.Entries, func(a, b Entry) int { return strings.Compare(a.Principal, b.Principal) })
	x.byName = x.byName.with(list.Name, &list)
	for i := range list.Entries {
		x.byEntry = x.byEntry.with(entryKey(&list.Entries[i])+list.Name, &list)
	}
	return x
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
	literal := t.indexes[class{Literal, resource.Kind}].byName
	v.add(literal.get(resource.Name))
	v.add(literal.get(Wildcard))
	for list := range t.indexes[class{Prefixed, resource.Kind}].byName.along(resource.Name) {
		v.add(list)
	}
	return v
}

// AllowsAny reports whether there may be a resource of a kind with which a client may do an
// operation.
func (t *Table) AllowsAny(client Client, operation access.Operation, kind access.Kind) bool {
	if slices.Contains(t.SuperUsers, client.Principal) {
		return true
	}
	everything := verdict{client: client, operation: operation}
	everything.add(t.indexes[class{Literal, kind}].byName.get(Wildcard))
	switch {
	case everything.denied:
		return false
	case everything.allowed, t.AllowUnlisted: // some resources have no entry
		return true
	}
	for _, allowing := range append([]access.Operation{operation, All}, implied[operation]...) {
		for _, principal := range [...]string{client.Principal, Anybody} {
			for _, host := range [...]string{client.Host, Wildcard} {
				if t.anyCounts(&Entry{Principal: principal, Host: host, Operation: allowing}, everything, kind) {
					return true
				}
			}
		}
	}
	return false
}

// anyCounts reports whether a pattern has an entry, and no entry denies all resources of that pattern.
func (t *Table) anyCounts(allowing *Entry, asked verdict, kind access.Kind) bool {
	key := entryKey(allowing)
	for _, patternType := range [...]PatternType{Prefixed, Literal} {
		for list := range t.indexes[class{patternType, kind}].byEntry.below(key) {
			v := asked
			v.add(list)
			for wider := range t.indexes[class{Prefixed, kind}].byName.along(list.Name) {
				v.add(wider)
			}
			if !v.denied {
				return true
			}
		}
	}
	return false
}

// Matching returns the entries that a filter selects, in the order of kind, type and name.
func (t *Table) Matching(f *Filter) (matching []Binding) {
	for _, at := range slices.SortedFunc(maps.Keys(t.indexes), func(a, b class) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Type, b.Type))
	}) {
		if f.Kind != 0 && f.Kind != at.Kind || (f.Type == Literal || f.Type == Prefixed) && f.Type != at.Type {
			continue
		}
		lists := slices.DeleteFunc(t.indexes[at].candidates(f, at.Type), func(list *List) bool { return list == nil })
		slices.SortFunc(lists, func(a, b *List) int { return strings.Compare(a.Name, b.Name) })
		for _, list := range slices.Compact(lists) {
			for _, entry := range list.Entries {
				if b := (Binding{list.Pattern, entry}); f.Matches(b) {
					matching = append(matching, b)
				}
			}
		}
	}
	return matching
}

// candidates returns the lists in which a filter may select something. They can be repeated, or nil.
func (x index) candidates(f *Filter, patternType PatternType) []*List {
	switch {
	case f.Name != nil && patternType == Prefixed:
		return slices.Collect(x.byName.along(*f.Name))
	case f.Name != nil:
		return []*List{x.byName.get(*f.Name), x.byName.get(Wildcard)}
	case f.Principal != nil:
		return slices.Collect(x.byEntry.below(textKey(*f.Principal)))
	}
	return slices.Collect(x.byName.below(""))
}

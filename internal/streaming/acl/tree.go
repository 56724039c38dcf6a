package acl

import (
	"iter"
	"slices"
	"strings"
)

// tree is a radix tree of lists that never changes; nil is the empty one. A search depends only on the length of its
// key, and finds the prefixes of the key on its way. A changed tree shares all nodes off that way with the old one.
type tree struct {
	label    string // the part of the key that follows the parent's
	list     *List  // nil: no key ends here, and there are several children
	firsts   string // the first byte of each child's label, ascending
	children []*tree
}

// with returns a tree in which a key has another list. nil removes the key.
func (t *tree) with(key string, list *List) *tree {
	switch {
	case t == nil && list == nil:
		return nil
	case t == nil:
		return &tree{label: key, list: list}
	}
	shared := 0
	for shared < min(len(key), len(t.label)) && key[shared] == t.label[shared] {
		shared++
	}
	next := *t
	if shared < len(t.label) {
		lower := *t
		lower.label = t.label[shared:]
		next = tree{label: t.label[:shared], firsts: lower.label[:1], children: []*tree{&lower}}
	}
	if rest := key[shared:]; rest == "" {
		next.list = list
	} else {
		next.setChild(rest[:1], next.child(rest).with(rest, list))
	}
	return next.compact()
}

// child returns the child at which the rest of a key continues, or nil.
func (t *tree) child(rest string) *tree {
	if at := strings.IndexByte(t.firsts, rest[0]); at >= 0 {
		return t.children[at]
	}
	return nil
}

// setChild changes a node that is not shared yet. Its slice of children is.
func (t *tree) setChild(first string, child *tree) {
	at, found := slices.BinarySearch([]byte(t.firsts), first[0])
	after, middle := at, []*tree{child}
	if found {
		after++
	}
	if child == nil {
		first, middle = "", nil
	}
	t.firsts, t.children = t.firsts[:at]+first+t.firsts[after:], slices.Concat(t.children[:at], middle, t.children[after:])
}

// compact leaves out a node that has neither a list nor a fork.
func (t *tree) compact() *tree {
	switch {
	case t.list != nil || len(t.children) > 1:
		return t
	case len(t.children) == 0:
		return nil
	}
	only := *t.children[0]
	only.label = t.label + only.label
	return &only
}

// along yields the lists of a key's prefixes, including the key itself.
func (t *tree) along(key string) iter.Seq[*List] {
	return func(yield func(*List) bool) {
		for node, rest := t, key; node != nil && strings.HasPrefix(rest, node.label); node = node.child(rest) {
			rest = rest[len(node.label):]
			if node.list != nil && !yield(node.list) || rest == "" {
				return
			}
		}
	}
}

// find returns the node below which all keys with a prefix are, or nil. exact reports that its key is the prefix.
func (t *tree) find(prefix string) (_ *tree, exact bool) {
	for ; t != nil && len(prefix) > len(t.label); t = t.child(prefix) {
		if !strings.HasPrefix(prefix, t.label) {
			return nil, false
		}
		prefix = prefix[len(t.label):]
	}
	if t == nil || !strings.HasPrefix(t.label, prefix) {
		return nil, false
	}
	return t, len(prefix) == len(t.label)
}

// get returns the list of a key, or nil.
func (t *tree) get(key string) *List {
	if node, exact := t.find(key); exact {
		return node.list
	}
	return nil
}

// below yields the lists whose keys begin with a prefix, in the order of the keys.
func (t *tree) below(prefix string) iter.Seq[*List] {
	return func(yield func(*List) bool) {
		if node, _ := t.find(prefix); node != nil {
			node.each(yield)
		}
	}
}

func (t *tree) each(yield func(*List) bool) (more bool) {
	more = t.list == nil || yield(t.list)
	for i := 0; more && i < len(t.children); i++ {
		more = t.children[i].each(yield)
	}
	return more
}

package jsonschema

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"understudy/internal/schemas/jsontree"
)

// A document is the schema, or one of its references.
type document struct {
	name      string // of a reference
	resources map[string]*resource
}

// A resource is the root of a document, or a subschema with an $id.
type resource struct {
	document *document
	base     *url.URL
	draft    int
	tree     any
	anchors  map[string]any
}

// A place is where a subschema is written.
type place struct {
	*resource
	parent *place
	key    string
}

func (p *place) at(key string) *place { return &place{p.resource, p, key} }

func (p *place) String() string {
	if p.parent == nil {
		return p.document.name + "#" + p.key
	}
	return fmt.Sprintf("%v/%.100s", p.parent, p.key)
}

// A link is a $ref. Links are resolved when all ids and anchors are known.
type link struct {
	from   *node
	target string
	place  *place
}

// open reads a document. The registry's root is the base of relative names, and no address.
func (c *compiler) open(name string, tree any) (*resource, *node) {
	root := &resource{&document{name, map[string]*resource{}}, &url.URL{Scheme: "registry", Path: "/"}, draft7, tree, map[string]any{}}
	if base, _, err := resolve(root.base, name); err == nil {
		root.base = base
	}
	root.document.resources[root.base.String()] = root
	return root, c.subschema(tree, &place{resource: root})
}

// enter notes the id and the anchors of a subschema, and returns its place with the resource that it belongs to.
func (c *compiler) enter(tree *jsontree.Object, at *place) (*place, error) {
	isRoot, draft := at.tree == any(tree), at.draft
	if address, has := tree.Values["$schema"].(string); has && (isRoot || tree.Values["$id"] != nil) {
		draft = draftOf(address)
	}
	if isRoot {
		at.draft = draft
	}
	id, _ := tree.Values["$id"].(string)
	if draft == draft4 {
		id, _ = tree.Values["id"].(string)
	}
	if draft <= draft7 && tree.Values["$ref"] != nil && !isRoot {
		return at, nil
	}
	base, anchor, err := resolve(at.base, id)
	if err != nil {
		return at, err
	}
	if id != "" && id[0] != '#' {
		if !isRoot {
			at = &place{&resource{at.document, base, draft, tree, map[string]any{}}, at.parent, at.key}
		}
		at.base = base
		at.document.resources[base.String()] = cmp.Or(at.document.resources[base.String()], at.resource)
	}
	for _, anchor := range []any{anchor, tree.Values["$anchor"], tree.Values["$dynamicAnchor"]} {
		if name, _ := anchor.(string); name != "" && at.anchors[name] == nil {
			at.anchors[name] = tree
		}
	}
	return at, nil
}

func resolve(base *url.URL, reference string) (address *url.URL, fragment string, err error) {
	path, fragment, _ := strings.Cut(reference, "#")
	if unescaped, err := url.PathUnescape(fragment); err == nil {
		fragment = unescaped
	}
	if path == "" {
		return base, fragment, nil
	}
	if address, err = base.Parse(path); err != nil || len(address.String()) > urlBytesMax {
		return nil, "", fmt.Errorf("%.100q is no URL of at most %d bytes", reference, urlBytesMax)
	}
	return address, fragment, nil
}

// follow returns the target of a $ref.
func (c *compiler) follow(l link) (*node, error) {
	address, fragment, err := resolve(l.place.base, l.target)
	if err != nil {
		return nil, err
	}
	found := l.place.resource
	if path, _, _ := strings.Cut(l.target, "#"); path != "" {
		found = cmp.Or(found.document.resources[address.String()], c.referred[path], c.referred[address.String()])
	}
	switch {
	case found == nil && address.Host == "json-schema.org":
		return &node{kinds: allKinds, unknown: "it refers to a meta-schema", signature: address.String() + "#" + fragment}, nil
	case found == nil:
		return nil, fmt.Errorf("no reference has the name %.200q, and the registry loads no file or URL", l.target)
	}
	tree := found.anchors[fragment]
	if fragment == "" || fragment[0] == '/' {
		tree = descend(found.tree, fragment)
	}
	if tree == nil {
		return nil, fmt.Errorf("the target of %.200q does not exist", l.target)
	}
	return c.subschema(tree, &place{resource: found, key: fragment}), nil
}

// descend follows a JSON pointer (RFC 6901). It returns nil if that leads nowhere.
func descend(tree any, pointer string) any {
	for _, token := range strings.Split(pointer, "/")[1:] {
		switch parent := tree.(type) {
		case *jsontree.Object:
			tree = parent.Values[strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")]
		case []any:
			i, err := strconv.Atoi(token)
			if err != nil || i < 0 || i >= len(parent) {
				return nil
			}
			tree = parent[i]
		default:
			return nil
		}
	}
	return tree
}

package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"understudy/internal/schemas/format"
	"understudy/internal/schemas/jsontree"
)

// compiler turns JSON into nodes.
type compiler struct {
	nodes    map[*jsontree.Object]*node
	size     int
	referred map[string]*resource // by the references' names and ids
	links    []link
	faults   map[*node]error // outside of the references
}

func compile(tree any, references []format.Source) (*node, error) {
	c := &compiler{nodes: map[*jsontree.Object]*node{}, referred: map[string]*resource{}, faults: map[*node]error{}}
	own, root := c.open("", tree)
	named := map[string]*resource{}
	for _, reference := range references {
		tree, err := jsontree.Parse(reference.Text, depthMax)
		if err != nil {
			c.faults[root] = fmt.Errorf("its reference %.100s: %w", reference.Name, err)
			continue
		}
		name := strings.TrimSuffix(reference.Name, "#")
		named[name], _ = c.open(cmp.Or(name, "reference"), tree)
		maps.Copy(c.referred, named[name].document.resources)
		if address, _, err := resolve(own.base, name); err == nil {
			named[address.String()] = named[name]
		}
	}
	maps.Copy(c.referred, named)
	for i := 0; i < len(c.links); i++ { // a target can add links
		l := c.links[i]
		if target, err := c.follow(l); err != nil {
			c.fail(l.from, l.place, err)
		} else {
			l.from.allOf, l.from.children = append(l.from.allOf, target), append(l.from.children, target)
			l.from.hasDefault = l.from.hasDefault || target.hasDefault
		}
	}
	finished := map[*node]bool{}
	for _, l := range c.links { // each circle has a link
		c.cutCircles(l.from, l.place, finished)
	}
	if c.size > nodesMax {
		err := fmt.Errorf("it has more than %d subschemas and constants", nodesMax)
		return &node{kinds: allKinds, unknown: err.Error()}, err
	}
	return root, c.firstFault(root, map[*node]bool{})
}

// firstFault skips the definitions that nothing uses, as Confluent's registry does. Generators leave faults there.
func (c *compiler) firstFault(n *node, seen map[*node]bool) error {
	err := c.faults[n]
	seen[n] = true
	for _, child := range n.children {
		if err == nil && !seen[child] {
			err = c.firstFault(child, seen)
		}
	}
	return err
}

// fail makes a node unknown.
func (c *compiler) fail(n *node, at *place, err error) {
	*n = node{kinds: allKinds, unknown: err.Error()}
	if at.document.name == "" {
		c.faults[n] = fault{at, err}
	}
}

// A fault spells out its place only when it is printed.
type fault struct {
	place *place
	err   error
}

func (f fault) Error() string { return fmt.Sprintf("at %v: %v", f.place, f.err) }

// cutCircles finds the subschemas that apply themselves to the same value, on which a validator never ends.
func (c *compiler) cutCircles(n *node, at *place, finished map[*node]bool) {
	if _, seen := finished[n]; seen {
		return
	}
	finished[n] = false
	for _, next := range n.inPlace() {
		if done, seen := finished[next]; seen && !done {
			c.fail(n, at, errors.New("$ref leads in a circle that passes no property and no item"))
			break
		}
		c.cutCircles(next, at, finished)
	}
	finished[n] = true
}

func (c *compiler) subschema(tree any, at *place) *node {
	keywords, isObject := tree.(*jsontree.Object)
	switch {
	case tree == false:
		return nothing
	case tree == true || isObject && len(keywords.Keys) == 0 || c.size > nodesMax:
		return anything
	case c.nodes[keywords] != nil:
		return c.nodes[keywords]
	}
	c.size++
	n := &node{kinds: allKinds}
	if !isObject {
		c.fail(n, at, fmt.Errorf("%s is no schema: it must be an object or a boolean", jsontree.Excerpt(tree)))
		return n
	}
	c.nodes[keywords] = n
	b := builder{compiler: c, node: n, keywords: keywords}
	b.place, b.fault = c.enter(keywords, at)
	if b.build(); b.fault != nil {
		c.fail(n, at, b.fault)
	}
	return n
}

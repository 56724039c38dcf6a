package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
)

func (c *comparison) items(reader *node, s shape) (problems []problem) {
	prefix := len(reader.prefixItems)
	for _, w := range s.nodes {
		prefix = max(prefix, len(w.prefixItems))
	}
	for i := 0; i <= prefix && !s.limits.high.implies(count(i), down) && c.spend(len(s.nodes)); i++ {
		step := "[*]"
		if i < prefix {
			step = fmt.Sprintf("[%d]", i)
		}
		problems = merge(problems, within(step, c.covers(reader.item(i), s.each(func(w *node) *node { return w.item(i) }))))
	}
	if reader.uniqueItems && !s.some(func(w *node) bool { return w.uniqueItems }) && !s.limits.high.implies(count(1), down) {
		problems = merge(problems, c.problem("the reader has uniqueItems, and the writer does not"))
	}
	return problems
}

func (c *comparison) contains(reader *node, s shape) []problem {
	if reader.contains == nil || s.some(func(w *node) bool {
		return w.contains != nil && w.containsCount.low.implies(reader.containsCount.low, up) &&
			len(c.covers(reader.contains, []*node{w.contains})) == 0 &&
			(reader.containsCount.high.value == nil || w.containsCount.high.implies(reader.containsCount.high, down) && c.same(w.contains, reader.contains))
	}) {
		return nil
	}
	return c.problem(`the reader's "contains" is new or tighter, so it may refuse arrays of the writer`)
}

func (c *comparison) required(reader *node, s shape) (problems []problem) {
	for _, name := range reader.required {
		own := reader.properties.nodes[name]
		if c.spend(len(s.nodes)+len(name)/100) && !s.requires(name) && (c.exact || own == nil || !own.hasDefault) {
			problems = merge(problems, within(stepTo(name),
				c.problem("REQUIRED_ATTRIBUTE_ADDED: the reader requires this property and has no default for it, and the writer can omit it")))
		}
	}
	return problems
}

// surelyFor returns the subschemas of some nodes that are known to apply to a property.
func (c *comparison) surelyFor(name string, nodes ...*node) (parts []*node) {
	for _, n := range nodes {
		parts = append(parts, c.partsFor(name, n, false)...)
	}
	return parts
}

// partsFor returns the subschemas for a property. With doubtful, it adds those that depend on a pattern that cannot be run.
func (c *comparison) partsFor(name string, n *node, doubtful bool) (parts []*node) {
	if !c.spend(1 + len(name)/100 + len(n.patternProperties.names)) {
		return nil
	}
	own := n.properties.nodes[name]
	additional := own == nil && n.additionalProperties != nil
	if own != nil {
		parts = append(parts, own)
	}
	for _, pattern := range n.patternProperties.names {
		yes, no := c.matches(pattern, name)
		if yes || doubtful && !no {
			parts = append(parts, n.patternProperties.nodes[pattern])
		}
		additional = additional && (no || doubtful && !yes)
	}
	if additional {
		parts = append(parts, n.additionalProperties)
	}
	return parts
}

func (c *comparison) properties(reader *node, s shape) (problems []problem) {
	names := slices.Clip(reader.properties.names)
	if reader.additionalProperties != nil || reader.patternProperties.names != nil {
		for _, w := range s.nodes {
			names = append(names, w.properties.names...)
			c.spend(len(w.properties.names))
		}
	}
	for _, name := range names {
		if !c.spend(1) {
			return nil
		}
		if found := c.property(name, reader, s); len(found) > 0 {
			problems = merge(problems, within(stepTo(name), found))
		}
	}
	for _, pattern := range reader.patternProperties.names {
		problems = merge(problems, c.unlisted(reader.patternProperties.nodes[pattern], s, func(w *node) []*node {
			if own := w.patternProperties.nodes[pattern]; own != nil {
				return []*node{own}
			}
			return otherParts(w, func(other string) bool { return !c.spend(len(other)/20+len(pattern)/20) || disjoint(pattern, other) })
		}))
	}
	return merge(problems, c.unlisted(reader.additionalProperties, s, func(w *node) []*node {
		return otherParts(w, func(pattern string) bool { return reader.patternProperties.nodes[pattern] != nil })
	}))
}

// property begins the commonest problems with Confluent's names for them, which users search for.
func (c *comparison) property(name string, reader *node, s shape) (problems []problem) {
	parts, written := c.partsFor(name, reader, true), c.surelyFor(name, s.nodes...)
	for _, part := range parts {
		problems = merge(problems, c.covers(part, written))
	}
	switch listed := reader.properties.nodes[name] != nil; {
	case len(problems) == 0:
		return nil
	case listed && !s.some(func(w *node) bool { return w.properties.nodes[name] != nil }) && every(written, func(w *node) bool { return w == anything }):
		return c.problem(`PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL: only the reader has this property, and the writer allows any value for it, ` +
			`because it lacks "additionalProperties": false`)
	case !listed && reader.closed():
		return c.problem("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL: only the writer has this property, and the reader allows no additional ones")
	}
	return problems
}

// unlisted checks properties that neither side lists. The value of each fits one of the alternatives of every writer.
func (c *comparison) unlisted(reader *node, s shape, alternatives func(writer *node) []*node) (problems []problem) {
	if reader == nil {
		return nil
	}
	for _, w := range append([]*node{anything}, s.nodes...) {
		if problems = nil; !c.spend(1 + len(w.patternProperties.names)) {
			return nil
		}
		for _, alternative := range alternatives(w) {
			problems = merge(problems, c.covers(reader, []*node{alternative}))
		}
		if len(problems) == 0 {
			return nil
		}
	}
	if reader == nothing {
		return c.problem("ADDITIONAL_PROPERTIES_REMOVED: the writer allows additional properties that the reader does not")
	}
	return within(".*", problems)
}

// otherParts returns the subschemas for the properties that a node does not list.
func otherParts(n *node, skip func(pattern string) bool) []*node {
	parts := []*node{cmp.Or(n.additionalProperties, anything)}
	for _, pattern := range n.patternProperties.names {
		if !skip(pattern) {
			parts = append(parts, n.patternProperties.nodes[pattern])
		}
	}
	return parts
}

func (c *comparison) dependencies(reader *node, s shape) (problems []problem) {
	for _, name := range reader.dependencies.names {
		if !c.spend(len(s.nodes)) || slices.Contains(c.surelyFor(name, s.nodes...), nothing) {
			continue
		}
		present := &node{kinds: object, required: []string{name}}
		writers := slices.Concat(s.nodes, []*node{present}, s.each(func(w *node) *node { return w.dependencies.nodes[name] }))
		if found := c.includes(reader.dependencies.nodes[name], writers, object); len(found) > 0 {
			problems = merge(problems, c.problem("the reader's dependency of the property %.100q is new or tighter", name), found)
		}
	}
	return problems
}

func (c *comparison) propertyNames(reader *node, s shape) []problem {
	if reader.propertyNames == nil {
		return nil
	}
	fit := func(names ...*node) bool { return len(c.includes(reader.propertyNames, names, text)) == 0 }
	if fit(s.each(func(w *node) *node { return w.propertyNames })...) || s.some(func(w *node) bool {
		return w.closed() && every(w.properties.names, func(name string) bool { return c.spend(10+len(name)/20) && fit(constantOf(name)) })
	}) {
		return nil
	}
	return c.problem("the reader's propertyNames is new or tighter, so it may refuse names of the writer")
}

func stepTo(name string) string { return fmt.Sprintf(".%.100s", name) }

package jsonschema

import (
	"math/big"
	"slices"
)

// A shape is one alternative of a writer: the values of one kind that fit all its nodes. A proof need not use all their
// keywords, because each one only takes values away.
type shape struct {
	kind     kinds
	nodes    []*node
	constant *node // the only value; it is one of nodes
	limits   interval
}

// split calls visit for shapes that together have all values of some kinds that fit all writers, until it returns false.
func (c *comparison) split(writers []*node, of kinds, visit func(shape) bool) bool {
	return c.gather(nil, writers, nil, of, visit)
}

// gather adds the pending nodes to the chosen ones, and then tries each branch of each union.
func (c *comparison) gather(chosen, pending []*node, unions [][]*node, of kinds, visit func(shape) bool) bool {
	chosen, pending, unions = slices.Clip(chosen), slices.Clone(pending), slices.Clip(unions)
	for len(pending) > 0 && of != 0 {
		n := pending[len(pending)-1]
		if pending = pending[:len(pending)-1]; !c.spend(1 + len(chosen) + len(unions)) {
			return false
		}
		if n == nil || n == anything || slices.Contains(chosen, n) {
			continue
		}
		chosen, pending, of = append(chosen, n), append(pending, n.allOf...), of&n.kinds
		c.spend(len(n.allOf))
		for _, branches := range [][]*node{n.anyOf, n.oneOf} {
			if branches != nil {
				unions = append(unions, branches)
			}
		}
	}
	if of == 0 {
		return c.spend(1)
	}
	if len(unions) > 0 {
		return every(unions[0], func(branch *node) bool { return c.gather(chosen, []*node{branch}, unions[1:], of, visit) })
	}
	return c.shapes(chosen, of, visit)
}

func (c *comparison) shapes(nodes []*node, of kinds, visit func(shape) bool) bool {
	try := func(kind kinds, constant *node) bool {
		if kind&of == 0 {
			return c.spend(1)
		}
		s := shape{kind: kind, nodes: nodes, constant: constant}
		if constant != nil && !slices.Contains(nodes, constant) {
			s.nodes = append(slices.Clip(nodes), constant)
		}
		s.limits = limitsOf(s)
		return c.spend(4*len(s.nodes)) && (c.isEmpty(s) || visit(s))
	}
	tryConstant := func(constant *node) bool { return try(constant.kinds, constant) }
	if i := slices.IndexFunc(nodes, func(n *node) bool { return n.isConstant }); i >= 0 {
		return tryConstant(nodes[i])
	}
	if i := slices.IndexFunc(nodes, func(n *node) bool { return n.constants != nil }); i >= 0 {
		return every(nodes[i].constants, tryConstant)
	}
	return every([]kinds{text, integer, fraction, object, array}, func(kind kinds) bool { return try(kind, nil) }) &&
		every(c.simpleValues, tryConstant)
}

func limitsOf(s shape) (limits interval) {
	if s.kind >= text {
		limits.low = count(0)
	}
	for _, n := range s.nodes {
		limits = limits.intersect(n.ranges[s.kind])
		switch {
		case s.kind == array && n.items == nothing:
			limits = limits.intersect(interval{high: count(len(n.prefixItems))})
		case s.kind == object && n.closed():
			limits = limits.intersect(interval{count(len(n.required)), count(len(n.properties.names))})
		case s.kind == object:
			limits = limits.intersect(interval{low: count(len(n.required))})
		}
	}
	return limits
}

func (c *comparison) isEmpty(s shape) bool {
	return s.limits.empty() || slices.ContainsFunc(s.nodes, func(n *node) bool { return c.rejectsScalar(n, s) })
}

// each returns a subschema of each node that has it.
func (s shape) each(part func(*node) *node) (parts []*node) {
	for _, n := range s.nodes {
		if found := part(n); found != nil {
			parts = append(parts, found)
		}
	}
	return parts
}

func (s shape) some(has func(*node) bool) bool { return slices.ContainsFunc(s.nodes, has) }

func (s shape) requires(name string) bool {
	return s.some(func(n *node) bool { return n.requires(name) })
}

// rejects reports whether there is a proof that no value of the shape fits a node. depth limits the properties within
// each other that it looks at.
func (c *comparison) rejects(n *node, s shape, depth int) bool {
	defer c.descend()()
	if !c.spend(1+len(s.nodes)) || c.rejectsScalar(n, s) {
		return true
	}
	rejects := func(n *node) bool { return c.rejects(n, s, depth) }
	return s.some(func(w *node) bool { return w.not != nil && c.same(w.not, n) }) ||
		slices.ContainsFunc(n.allOf, rejects) || n.anyOf != nil && every(n.anyOf, rejects) || n.oneOf != nil && every(n.oneOf, rejects) ||
		n.not != nil && c.exactly(func() []problem { return c.accepts(n.not, s) }) ||
		s.kind == object && depth > 0 && c.rejectsProperty(n, s, depth)
}

// rejectsScalar looks only at the keywords without subschemas.
func (c *comparison) rejectsScalar(n *node, s shape) bool {
	switch {
	case n.kinds&s.kind == 0, s.constant != nil && !n.allows(s.constant), s.limits.intersect(n.ranges[s.kind]).empty():
		return true
	case s.constant == nil && n.constants != nil:
		return c.spend(len(n.constants)) && every(n.constants, func(one *node) bool { return one.kinds != s.kind })
	case s.kind == fraction && n.multipleOf != nil && n.multipleOf.IsInt():
		return true
	case s.constant == nil || n.isConstant:
		return false
	case s.kind == text && n.pattern != nil:
		_, no := c.matches(*n.pattern, s.constant.value.(string))
		return no
	}
	return s.kind&(integer|fraction) != 0 && n.multipleOf != nil && !c.divides(n.multipleOf, s.constant.multipleOf)
}

// rejectsProperty looks for a property that one side requires, and on whose value they cannot agree.
func (c *comparison) rejectsProperty(n *node, s shape, depth int) bool {
	disagree := func(name string) bool {
		own := c.surelyFor(name, n)
		return c.split(c.surelyFor(name, s.nodes...), allKinds, func(value shape) bool {
			return slices.ContainsFunc(own, func(n *node) bool { return c.rejects(n, value, depth-1) })
		})
	}
	return slices.ContainsFunc(n.required, disagree) || s.some(func(w *node) bool { return slices.ContainsFunc(w.required, disagree) })
}

func (n *node) allows(constant *node) bool {
	if n.isConstant {
		return n.signature == constant.signature
	}
	return n.allowed == nil || n.allowed[constant.signature]
}

func (c *comparison) divides(divisor, number *big.Rat) bool {
	if divisor.Sign() == 0 { // that of the constant 0
		return number.Sign() == 0
	}
	return c.spend(100) && new(big.Rat).Quo(number, divisor).IsInt()
}

func every[T any](items []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !holds(item) })
}

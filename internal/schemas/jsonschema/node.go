package jsonschema

import (
	"math/big"
	"slices"
)

// kinds is a set of JSON's types. Numbers are two kinds, so that no kind contains another.
type kinds uint8

const (
	null kinds = 1 << iota
	boolean
	integer
	fraction
	text
	array
	object
	allKinds = object<<1 - 1
)

var kindsByType = map[string]kinds{
	"null": null, "boolean": boolean, "integer": integer, "number": integer | fraction, "string": text, "array": array, "object": object,
}

var kindNames = map[kinds]string{
	null: "null", boolean: "a boolean", integer: "an integer", fraction: "a number with a fraction", text: "a string",
	array: "an array", object: "an object",
}

// A node is a subschema, with the same fields for all drafts. A keyword that is absent is nil, and so is a subschema
// that is absent: it accepts everything. Nodes can form circles, but only through properties and items.
type node struct {
	// unknown says why the node has more conditions than its fields show.
	unknown string
	// signature and children decide whether two nodes are the same. A node without a signature is like no other.
	signature string
	children  []*node

	kinds      kinds
	constants  []*node         // enum and const
	allowed    map[string]bool // the signatures of constants
	hasDefault bool

	// A constant is a node that accepts one value. Equal values have the same signature.
	isConstant bool
	value      any

	// ranges bounds the value of a number, and the length of a string, an array or an object.
	ranges     map[kinds]interval
	multipleOf *big.Rat
	pattern    *string

	prefixItems     []*node
	items, contains *node
	containsCount   interval
	uniqueItems     bool

	properties, patternProperties, dependencies members
	additionalProperties, propertyNames         *node
	required                                    []string // sorted

	allOf, anyOf, oneOf          []*node // allOf also has the target of $ref
	not, condition, then, orElse *node
}

// members are the subschemas of a keyword that has names for them.
type members struct {
	names []string // sorted
	nodes map[string]*node
}

var (
	anything = &node{kinds: allKinds, signature: "true"}
	nothing  = &node{signature: "false"}
)

// inPlace returns the subschemas that apply to the same value as the node.
func (n *node) inPlace() []*node {
	all := slices.Concat(n.allOf, n.anyOf, n.oneOf, []*node{n.not, n.condition, n.then, n.orElse})
	for _, name := range n.dependencies.names {
		all = append(all, n.dependencies.nodes[name])
	}
	return slices.DeleteFunc(all, func(n *node) bool { return n == nil })
}

func (n *node) item(i int) *node {
	if i < len(n.prefixItems) {
		return n.prefixItems[i]
	}
	return n.items
}

func (n *node) requires(name string) bool {
	_, found := slices.BinarySearch(n.required, name)
	return found
}

// closed reports whether an object can only have the listed properties.
func (n *node) closed() bool {
	return n.additionalProperties == nothing && len(n.patternProperties.names) == 0
}

// A bound is an end of an interval. Without a value it is infinite.
type bound struct {
	value     *big.Rat
	exclusive bool
}

type interval struct{ low, high bound }

func count(n int) bound { return bound{value: big.NewRat(int64(n), 1)} }

// The directions in which a bound gets tighter.
const up, down = 1, -1

// implies reports whether b is at least as tight as other.
func (b bound) implies(other bound, direction int) bool {
	if b.value == nil || other.value == nil {
		return other.value == nil
	}
	order := b.value.Cmp(other.value) * direction
	return order > 0 || order == 0 && (b.exclusive || !other.exclusive)
}

// whole returns the nearest integer that is within the bound.
func (b bound) whole(direction int) bound {
	if b.value == nil || b.value.IsInt() && !b.exclusive {
		return b
	}
	floor := new(big.Int).Div(b.value.Num(), b.value.Denom())
	if direction == up || b.value.IsInt() {
		floor.Add(floor, big.NewInt(int64(direction)))
	}
	return bound{value: new(big.Rat).SetInt(floor)}
}

func (i interval) intersect(other interval) interval {
	if !i.low.implies(other.low, up) {
		i.low = other.low
	}
	if !i.high.implies(other.high, down) {
		i.high = other.high
	}
	return i
}

func (i interval) empty() bool {
	if i.low.value == nil || i.high.value == nil {
		return false
	}
	order := i.low.value.Cmp(i.high.value)
	return order > 0 || order == 0 && (i.low.exclusive || i.high.exclusive)
}

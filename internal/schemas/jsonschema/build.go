package jsonschema

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"understudy/internal/schemas/jsontree"
)

// builder fills one node. It notes each keyword that it reads in the node's signature.
type builder struct {
	*compiler
	node      *node
	keywords  *jsontree.Object
	place     *place
	signature []byte
	fault     error
}

func (b *builder) build() {
	n := b.node
	for _, keyword := range []string{"$schema", "$id", "$anchor", "title", "description", "format"} {
		b.checked(keyword)
	}
	b.members("definitions", b.subschema)
	b.members("$defs", b.subschema)
	b.signature, n.children = nil, nil
	_, n.hasDefault = b.keywords.Values["default"]
	target, refers := b.checked("$ref").(string)
	if !refers || b.place.draft > draft7 { // earlier drafts ignore all next to $ref
		b.scalars()
		b.arrays()
		b.objects()
		n.allOf, n.anyOf, n.oneOf = b.list("allOf"), b.list("anyOf"), b.list("oneOf")
		n.not, n.condition, n.then, n.orElse = b.one("not"), b.one("if"), b.one("then"), b.one("else")
		b.unevaluated(refers)
	}
	if refers {
		b.note("$ref", "")
	}
	n.signature = digest(b.signature)
	if b.get("$dynamicRef") != nil || b.get("$recursiveRef") != nil {
		n.unknown, n.signature = "it has a dynamic reference", ""
	}
	if refers && b.fault == nil {
		b.links = append(b.links, link{n, target, b.place})
	}
}

func (b *builder) scalars() {
	n := b.node
	if types := b.plain("type"); types != nil {
		names, isList := types.([]any)
		if n.kinds = 0; !isList {
			names = []any{types}
		}
		for _, name := range names {
			n.kinds |= kindsByType[name.(string)]
		}
	}
	if values, has := b.checked("enum").([]any); has {
		b.allow(values)
	}
	if value, has := b.keywords.Values["const"]; has && b.place.draft >= since["const"] {
		b.allow([]any{value})
	}
	if pattern, has := b.plain("pattern").(string); has {
		n.pattern, b.fault = &pattern, cmp.Or(b.fault, checkPattern(pattern))
	}
	n.multipleOf = b.number(b.plain("multipleOf"))
	low, high := b.plain("exclusiveMinimum"), b.plain("exclusiveMaximum") // booleans in draft 4
	numbers := interval{bound{b.number(b.plain("minimum")), low == true}, bound{b.number(b.plain("maximum")), high == true}}.
		intersect(interval{bound{b.number(low), true}, bound{b.number(high), true}})
	for kind, limits := range map[kinds]interval{
		integer: {numbers.low.whole(up), numbers.high.whole(down)}, fraction: numbers,
		text: b.counts("Length"), array: b.counts("Items"), object: b.counts("Properties"),
	} {
		if limits.low.value != nil || limits.high.value != nil {
			if n.ranges == nil {
				n.ranges = map[kinds]interval{}
			}
			n.ranges[kind] = limits
		}
	}
}

// allow narrows the node to some values.
func (b *builder) allow(values []any) {
	n, before := b.node, b.node.allowed
	n.constants, n.allowed = []*node{}, map[string]bool{}
	for _, value := range values {
		if one := b.constant(value); !n.allowed[one.signature] && (before == nil || before[one.signature]) {
			n.constants, n.allowed[one.signature] = append(n.constants, one), true
		}
	}
	b.note("enum", strings.Join(slices.Sorted(maps.Keys(n.allowed)), ""))
}

func (b *builder) arrays() {
	n := b.node
	if b.place.draft < draft2020 && is[[]any](b.get("items")) {
		n.prefixItems, n.items = b.list("items"), b.one("additionalItems")
	} else {
		n.prefixItems, n.items = b.list("prefixItems"), b.one("items")
	}
	n.uniqueItems = b.plain("uniqueItems") == true
	if n.contains, n.containsCount = b.one("contains"), b.counts("Contains"); n.contains != nil && n.containsCount.low.value == nil {
		n.containsCount.low = count(1)
	}
}

func (b *builder) objects() {
	n := b.node
	n.properties, n.patternProperties = b.members("properties", b.subschema), b.members("patternProperties", b.subschema)
	for _, pattern := range n.patternProperties.names {
		b.fault = cmp.Or(b.fault, checkPattern(pattern))
	}
	n.additionalProperties, n.propertyNames = b.one("additionalProperties"), b.one("propertyNames")
	names, _ := b.plain("required").([]any)
	for _, name := range names {
		n.required = append(n.required, name.(string))
	}
	slices.Sort(n.required)
	n.required = slices.Compact(n.required)
	if b.place.draft <= draft7 {
		n.dependencies = b.members("dependencies", b.dependency)
		return
	}
	n.dependencies = b.members("dependentSchemas", b.subschema)
	if more := b.members("dependentRequired", b.dependency); more.nodes != nil {
		for name, first := range n.dependencies.nodes {
			more.nodes[name] = &node{kinds: allKinds, allOf: []*node{first, cmp.Or(more.nodes[name], anything)}}
		}
		n.dependencies = members{slices.Sorted(maps.Keys(more.nodes)), more.nodes}
	}
}

// dependency also takes a list of names.
func (b *builder) dependency(tree any, at *place) *node {
	if is[[]any](tree) {
		tree = &jsontree.Object{Keys: []string{"required"}, Values: map[string]any{"required": tree}}
	}
	return b.subschema(tree, at)
}

// unevaluated understands its two keywords where no other subschema can evaluate a property or an item.
func (b *builder) unevaluated(refers bool) {
	n := b.node
	properties, items := b.one("unevaluatedProperties"), b.one("unevaluatedItems")
	switch {
	case properties == nil && items == nil:
	case refers || len(n.inPlace()) > 0 || n.contains != nil || b.get("$dynamicRef") != nil || b.get("$recursiveRef") != nil:
		n.unknown = "it has unevaluatedProperties or unevaluatedItems next to other subschemas for the same value"
	default:
		n.additionalProperties, n.items = cmp.Or(n.additionalProperties, properties), cmp.Or(n.items, items)
	}
}

// get returns the value of a keyword, if the draft has it.
func (b *builder) get(keyword string) any {
	if b.place.draft < since[keyword] {
		return nil
	}
	return b.keywords.Values[keyword]
}

// checked returns a value that fits keywords.json, or nil.
func (b *builder) checked(keyword string) any {
	value := b.get(keyword)
	if value == nil {
		return nil
	}
	if err := checkKeyword(keyword, value); err != nil {
		b.fault = cmp.Or(b.fault, err)
		return nil
	}
	return value
}

func (b *builder) plain(keyword string) any {
	value := b.checked(keyword)
	if value != nil {
		b.note(keyword, jsontree.Style{}.Print(value))
	}
	return value
}

func (b *builder) note(keyword, value string) {
	b.signature = fmt.Appendf(b.signature, "%s %d %s", keyword, len(value), value)
}

func (b *builder) child(keyword, label string, n *node) *node {
	b.note(keyword, label)
	b.node.children = append(b.node.children, n)
	return n
}

func (b *builder) one(keyword string) *node {
	if b.get(keyword) == nil {
		return nil
	}
	return b.child(keyword, "", b.subschema(b.get(keyword), b.place.at(keyword)))
}

func (b *builder) list(keyword string) (nodes []*node) {
	trees, isList := b.get(keyword).([]any)
	if b.get(keyword) != nil && (!isList || len(trees) == 0 && strings.HasSuffix(keyword, "Of")) {
		b.fault = cmp.Or(b.fault, fmt.Errorf("%q must be an array with at least one schema", keyword))
	}
	for i, tree := range trees {
		nodes = append(nodes, b.child(keyword, strconv.Itoa(i), b.subschema(tree, b.place.at(keyword).at(strconv.Itoa(i)))))
	}
	return nodes
}

func (b *builder) members(keyword string, build func(any, *place) *node) members {
	trees, isObject := b.get(keyword).(*jsontree.Object)
	if !isObject {
		if b.get(keyword) != nil {
			b.fault = cmp.Or(b.fault, fmt.Errorf("%q must be an object", keyword))
		}
		return members{}
	}
	m := members{slices.Sorted(slices.Values(trees.Keys)), map[string]*node{}}
	for _, name := range m.names {
		m.nodes[name] = b.child(keyword, name, build(trees.Values[name], b.place.at(keyword).at(name)))
	}
	return m
}

func (b *builder) counts(of string) interval {
	return interval{bound{value: b.number(b.plain("min" + of))}, bound{value: b.number(b.plain("max" + of))}}
}

// number returns nil for other values.
func (b *builder) number(value any) *big.Rat {
	digits, isNumber := value.(json.Number)
	if !isNumber {
		return nil
	}
	_, exponent, _ := strings.Cut(strings.ToLower(string(digits)), "e")
	if power, _ := strconv.Atoi(exponent); len(digits) > digitsMax || power > digitsMax || power < -digitsMax {
		b.fault = cmp.Or(b.fault, fmt.Errorf("the length or the exponent of the number %.20s is over %d", digits, digitsMax))
		return new(big.Rat)
	}
	number, _ := new(big.Rat).SetString(string(digits))
	return number
}

// constant describes a value with the keywords of a schema, so that it is compared like any writer.
func (b *builder) constant(value any) *node {
	if b.size++; b.size > nodesMax {
		return nothing
	}
	n := &node{isConstant: true, value: value}
	var size bound
	var content []byte
	switch value := value.(type) {
	case nil:
		n.kinds = null
	case bool:
		n.kinds, content = boolean, strconv.AppendBool(nil, value)
	case json.Number:
		if n.kinds, size.value = fraction, b.number(value); size.value.IsInt() {
			n.kinds = integer
		}
		n.multipleOf, content = size.value, []byte(size.value.RatString())
	case string:
		n.kinds, size, content = text, count(utf8.RuneCountInString(value)), []byte(value)
	case []any:
		distinct := map[string]bool{}
		for _, item := range value {
			one := b.constant(item)
			n.prefixItems, content, distinct[one.signature] = append(n.prefixItems, one), append(content, one.signature...), true
		}
		n.kinds, size, n.items, n.uniqueItems = array, count(len(value)), nothing, len(distinct) == len(value)
	case *jsontree.Object:
		n.required = slices.Sorted(slices.Values(value.Keys))
		n.kinds, size, n.properties, n.additionalProperties = object, count(len(value.Keys)), members{n.required, map[string]*node{}}, nothing
		for _, name := range n.required {
			n.properties.nodes[name] = b.constant(value.Values[name])
			content = fmt.Appendf(content, "%q%s", name, n.properties.nodes[name].signature)
		}
	}
	n.ranges, n.signature = map[kinds]interval{n.kinds: {size, size}}, digest(append([]byte{0, byte(n.kinds)}, content...))
	return n
}

// constantOf is for values without numbers, which have no faults.
func constantOf(value any) *node { return (&builder{compiler: &compiler{}}).constant(value) }

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return string(sum[:])
}

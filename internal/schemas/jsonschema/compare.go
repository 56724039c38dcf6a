package jsonschema

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"

	"understudy/internal/schemas/jsontree"
)

const (
	problemsMax = 10
	levelsMax   = 10_000 // of subschemas within each other; two circles of references make long chains
	// discriminatorDepth is how deep the property can be that keeps the branches of a oneOf apart.
	discriminatorDepth = 2
)

type problem struct {
	path string // in a document, from the value that is being compared
	text string
}

// comparison looks for a proof that a reader accepts all that a writer accepts. It splits the writer into shapes, and
// checks each keyword of the reader for each of them. No problems mean that there is a proof.
type comparison struct {
	exact bool // without the exceptions in the package's comment

	// results has no problems for a question that is still open. That is an induction over the depth of a document.
	results map[string][]problem
	// proven has the questions without problems, in order. A failure takes back those that may have relied on it.
	proven []string

	ids          map[*node]uint32
	twins        map[[2]*node]bool
	matchers     map[string]matcher
	simpleValues []*node // null and the booleans are compared one by one
	steps, level int
}

func newComparison(exact bool) *comparison {
	return &comparison{
		exact: exact, results: map[string][]problem{}, ids: map[*node]uint32{}, twins: map[[2]*node]bool{}, matchers: map[string]matcher{},
		simpleValues: []*node{constantOf(nil), constantOf(true), constantOf(false)},
	}
}

// spend reports whether the comparison can continue. After that, no result counts.
func (c *comparison) spend(steps int) bool {
	if c.steps += steps; c.level > levelsMax {
		c.steps += stepsMax
	}
	return c.steps <= stepsMax
}

func (c *comparison) descend() (ascend func()) {
	c.level++
	return func() { c.level-- }
}

// exactly reports whether there is a proof without exceptions, which a negation would turn into refusals of valid data.
func (c *comparison) exactly(prove func() []problem) bool {
	defer func(before bool) { c.exact = before }(c.exact)
	c.exact = true
	return len(prove()) == 0
}

// covers checks that the reader accepts each value that fits all writers. Only a step into a property or an item may
// call it, or else the induction is wrong.
func (c *comparison) covers(reader *node, writers []*node) []problem {
	if !c.spend(4+len(writers)) || reader == nil || reader == anything {
		return nil
	}
	question := c.question(reader, writers)
	problems, known := c.results[question]
	if known {
		return problems
	}
	before := len(c.proven)
	c.results[question], c.proven = nil, append(c.proven, question)
	problems = c.includes(reader, writers, allKinds)
	if len(problems) > 0 {
		for _, relying := range c.proven[before:] {
			delete(c.results, relying)
		}
		c.results[question], c.proven = problems, c.proven[:before]
	}
	return problems
}

func (c *comparison) question(reader *node, writers []*node) string {
	key := fmt.Append(nil, c.exact)
	for _, n := range append([]*node{reader}, writers...) {
		c.ids[n] = cmp.Or(c.ids[n], uint32(len(c.ids)+1))
		key = binary.AppendUvarint(key, uint64(c.ids[n]))
	}
	return string(key)
}

// includes is like covers for the same value, if that is of some kinds.
func (c *comparison) includes(reader *node, writers []*node, of kinds) (problems []problem) {
	if reader == nil || slices.ContainsFunc(writers, func(w *node) bool { return w != nil && c.same(reader, w) }) {
		return nil
	}
	c.split(writers, of, func(s shape) bool {
		problems = c.accepts(reader, s)
		return len(problems) == 0
	})
	return problems
}

// same reports whether two nodes have the same conditions, in all their subschemas.
func (c *comparison) same(a, b *node) bool {
	if a.signature != b.signature {
		return false
	}
	seen := map[[2]*node]bool{}
	var walk func(a, b *node) bool
	walk = func(a, b *node) bool {
		key := [2]*node{a, b}
		if same, known := c.twins[key]; known || seen[key] {
			return same || !known
		}
		seen[key] = true
		defer c.descend()()
		same := c.spend(4+len(a.children)) && a.signature != "" && a.signature == b.signature && slices.EqualFunc(a.children, b.children, walk)
		if !same {
			c.twins[key] = false
		}
		return same
	}
	if !walk(a, b) {
		return false
	}
	for key := range seen {
		c.twins[key] = true
	}
	return true
}

// accepts checks that all values of a shape fit the reader.
func (c *comparison) accepts(reader *node, s shape) []problem {
	defer c.descend()()
	switch {
	case !c.spend(2+len(s.nodes)) || s.some(func(w *node) bool { return c.same(reader, w) }):
		return nil
	case reader.kinds&s.kind == 0:
		return c.problem("the writer allows %v, and the reader does not", s)
	case s.constant != nil && !reader.allows(s.constant) || s.constant == nil && reader.constants != nil:
		return c.problem("the writer allows %v, which the reader's enum or const can lack", s)
	}
	problems := c.limits(reader, s)
	switch s.kind {
	case integer, fraction:
		problems = merge(problems, c.multiples(reader, s))
	case text:
		problems = merge(problems, c.pattern(reader, s))
	case array:
		problems = merge(problems, c.items(reader, s), c.contains(reader, s))
	case object:
		problems = merge(problems, c.required(reader, s), c.properties(reader, s), c.dependencies(reader, s), c.propertyNames(reader, s))
	}
	for _, part := range reader.allOf {
		problems = merge(problems, c.accepts(part, s))
	}
	problems = merge(problems, c.union("anyOf", reader.anyOf, s), c.union("oneOf", reader.oneOf, s), c.not(reader, s), c.conditional(reader, s))
	if reader.unknown != "" {
		problems = merge(problems, c.problem("the reader's subschema cannot be compared: %s", reader.unknown))
	}
	return problems
}

// String names the values in a message.
func (s shape) String() string {
	if s.constant == nil || s.kind >= array {
		return kindNames[s.kind]
	}
	if value, isText := s.constant.value.(string); isText {
		return fmt.Sprintf("%.100q", value)
	}
	return jsontree.Excerpt(s.constant.value)
}

var limitKeywords = map[kinds][2]string{
	integer: {"minimum", "maximum"}, fraction: {"minimum", "maximum"}, text: {"minLength", "maxLength"},
	array: {"minItems", "maxItems"}, object: {"minProperties", "maxProperties"},
}

func (c *comparison) limits(reader *node, s shape) (problems []problem) {
	limits := reader.ranges[s.kind]
	for i, kept := range []bool{s.limits.low.implies(limits.low, up), s.limits.high.implies(limits.high, down)} {
		if !kept {
			problems = merge(problems, c.problem("the reader's %s is new, or tighter than the writer's", limitKeywords[s.kind][i]))
		}
	}
	return problems
}

func (c *comparison) multiples(reader *node, s shape) []problem {
	if reader.multipleOf == nil || s.kind == integer && c.divides(reader.multipleOf, big.NewRat(1, 1)) ||
		s.some(func(w *node) bool { return w.multipleOf != nil && c.divides(reader.multipleOf, w.multipleOf) }) {
		return nil
	}
	return c.problem("the reader's multipleOf is new, or no divisor of the writer's")
}

func (c *comparison) pattern(reader *node, s shape) []problem {
	if reader.pattern == nil || s.some(func(w *node) bool { return w.pattern != nil && *w.pattern == *reader.pattern }) {
		return nil
	}
	if s.constant != nil {
		if yes, _ := c.matches(*reader.pattern, s.constant.value.(string)); yes {
			return nil
		}
	}
	return c.problem("the reader's pattern %.100q is new or changed, so it may refuse strings of the writer", *reader.pattern)
}

func (c *comparison) union(keyword string, branches []*node, s shape) []problem {
	if branches == nil {
		return nil
	}
	var closest []problem
	for i, branch := range branches {
		if c.spend(1); c.rejectsScalar(branch, s) {
			continue
		}
		problems := c.accepts(branch, s)
		if len(problems) == 0 && keyword == "oneOf" {
			return c.onlyBranch(branches, i, s)
		}
		if len(problems) == 0 {
			return nil
		}
		if closest == nil || len(problems) < len(closest) {
			closest = problems
		}
	}
	return merge(c.problem("the writer allows %v, and no single branch of the reader's %s accepts all of that", s, keyword), closest)
}

// onlyBranch checks that the values fit no branch of a oneOf but the chosen one.
func (c *comparison) onlyBranch(branches []*node, chosen int, s shape) []problem {
	if s.kind == object && !c.exact {
		return nil
	}
	for i, other := range branches {
		if i != chosen && !c.rejects(other, s, discriminatorDepth) && !c.writerExcludes(other, s) {
			return c.problem("%v of the writer may fit both branch %d and branch %d of the reader's oneOf", s, chosen, i)
		}
	}
	return nil
}

// writerExcludes reports whether the writer's own oneOf has the node, next to a branch that all values of the shape fit.
func (c *comparison) writerExcludes(n *node, s shape) bool {
	return s.some(func(w *node) bool {
		c.spend(len(w.oneOf) * len(s.nodes))
		taken := slices.IndexFunc(w.oneOf, func(branch *node) bool { return slices.Contains(s.nodes, branch) })
		same := func(branch *node) bool { return c.same(branch, n) }
		return taken >= 0 && (slices.ContainsFunc(w.oneOf[:taken], same) || slices.ContainsFunc(w.oneOf[taken+1:], same))
	})
}

func (c *comparison) not(reader *node, s shape) []problem {
	if reader.not == nil || c.rejects(reader.not, s, discriminatorDepth) || s.some(func(w *node) bool {
		return w.not != nil && c.exactly(func() []problem { return c.includes(w.not, []*node{reader.not}, s.kind) })
	}) {
		return nil
	}
	return c.problem(`the reader's "not" is new or wider, so it may refuse values of the writer`)
}

func (c *comparison) conditional(reader *node, s shape) (problems []problem) {
	if reader.condition == nil {
		return nil
	}
	then, orElse := append(slices.Clip(s.nodes), reader.condition), slices.Clip(s.nodes)
	for _, w := range s.nodes {
		if w.condition != nil && c.same(w.condition, reader.condition) {
			then, orElse = append(then, w.then), append(orElse, w.orElse)
		}
	}
	if !c.rejects(reader.condition, s, discriminatorDepth) {
		problems = c.includes(reader.then, then, s.kind)
	}
	if reader.orElse != nil && !c.exactly(func() []problem { return c.accepts(reader.condition, s) }) {
		problems = merge(problems, c.includes(reader.orElse, orElse, s.kind))
	}
	if len(problems) == 0 {
		return nil
	}
	return merge(c.problem(`the reader's "if" with its "then" or "else" may refuse values of the writer`), problems)
}

func (c *comparison) problem(text string, values ...any) []problem {
	c.spend(4)
	return []problem{{text: fmt.Sprintf(text, values...)}}
}

// within returns the problems of a property or an item as those of its parent.
func within(step string, problems []problem) (moved []problem) {
	const pathBytesMax = 500
	for _, p := range problems {
		if p.path = step + p.path; len(p.path) > pathBytesMax {
			p.path = fmt.Sprintf("%.*s…", pathBytesMax/4, p.path)
		}
		moved = append(moved, p)
	}
	return moved
}

func merge(problems []problem, lists ...[]problem) []problem {
	problems = slices.Clip(problems)
	for _, list := range lists {
		for _, p := range list {
			if len(problems) < problemsMax && !slices.Contains(problems, p) {
				problems = append(problems, p)
			}
		}
	}
	return problems
}

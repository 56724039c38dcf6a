package avro

import (
	"fmt"
	"maps"
	"slices"
)

const (
	problemsMax = 10
	levelsMax   = 10_000 // of named types within each other; two circles of types make long chains
)

// promotions has the other kinds that a reader's kind can read.
var promotions = map[string][]string{
	"long": {"int"}, "float": {"int", "long"}, "double": {"int", "long", "float"}, "bytes": {"string"}, "string": {"bytes"},
}

type problem struct {
	code  string // Java's SchemaIncompatibilityType, which users search for
	field string // the innermost one of the reader
	text  string
}

type pair struct{ reader, writer *Type }

// comparison follows Java's SchemaCompatibility, which follows "Schema Resolution" of the specification.
type comparison struct {
	// results has no problems for a pair that is still being compared: that ends the recursion.
	results map[pair][]problem
	// reused has the pairs whose result was looked up. If one of them fails afterwards, other results are misled.
	reused       map[pair]bool
	misled       bool
	steps, depth int
}

func cannotRead(reader, writer *Type) (reasons []string) {
	c := &comparison{results: map[pair][]problem{}, reused: map[pair]bool{}}
	problems := c.compare(reader, writer)
	// A union can survive the failure of a pair. Java then keeps the successes that relied on it, which can be wrong.
	for len(problems) == 0 && c.misled && c.spend(len(c.results)) {
		maps.DeleteFunc(c.results, func(_ pair, problems []problem) bool { return len(problems) == 0 })
		c.misled = false
		problems = c.compare(reader, writer)
	}
	if c.steps > stepsMax {
		return []string{"the schemas cannot be compared: they have too many combinations of types"}
	}
	for _, p := range problems {
		if p.field != "" {
			p.code += " in the field " + p.field
		}
		reasons = append(reasons, p.code+": "+p.text)
	}
	return reasons
}

// spend reports whether the comparison can continue. After that, no result counts.
func (c *comparison) spend(steps int) bool {
	if c.steps += steps; c.depth > levelsMax {
		c.steps += stepsMax
	}
	return c.steps <= stepsMax
}

func (c *comparison) compare(reader, writer *Type) []problem {
	if !c.spend(4) {
		return nil
	}
	if reader.Name == (name{}) || writer.Name == (name{}) { // only named types are used more than once
		return c.resolve(reader, writer)
	}
	key := pair{reader, writer}
	problems, known := c.results[key]
	if known {
		c.reused[key] = true
		return problems
	}
	c.results[key] = nil
	c.depth++
	problems = c.resolve(reader, writer)
	c.depth--
	c.results[key] = problems
	c.misled = c.misled || c.reused[key] && len(problems) > 0
	return problems
}

func (c *comparison) resolve(reader, writer *Type) (problems []problem) {
	switch {
	case writer.Kind == "union":
		for _, branch := range writer.Branches {
			problems = merge(problems, c.compare(reader, branch)...)
		}
		return problems
	case reader.Kind == "union":
		return c.choose(reader, writer)
	case !kindsMatch(reader, writer):
		return one("TYPE_MISMATCH", "the reader's %s cannot read the writer's %s", describe(reader), describe(writer))
	case !c.namesMatch(reader, writer):
		problems = one("NAME_MISMATCH", "the reader's %s has neither the name nor the alias %s", describe(reader), writer.Name)
	}
	switch reader.Kind {
	case "array", "map":
		return c.compare(reader.Items, writer.Items)
	case "record":
		return merge(problems, c.fields(reader, writer)...)
	case "enum":
		return merge(problems, c.symbols(reader, writer)...)
	}
	if reader.Size != writer.Size {
		return merge(problems, one("FIXED_SIZE_MISMATCH", "the reader's %s has %d bytes, and the writer's %d", describe(reader), reader.Size, writer.Size)...)
	}
	return problems
}

// choose looks for a branch of the reader that reads the writer's type.
func (c *comparison) choose(reader, writer *Type) []problem {
	var closest []problem
	for _, branch := range reader.Branches {
		if !c.spend(1) {
			return nil
		}
		if branch.Kind == "union" || kindsMatch(branch, writer) && c.namesMatch(branch, writer) {
			if closest = c.compare(branch, writer); len(closest) == 0 {
				return nil
			}
		}
	}
	return merge(one("MISSING_UNION_BRANCH", "no branch of the reader's %s can read the writer's %s", describe(reader), describe(writer)), closest...)
}

func kindsMatch(reader, writer *Type) bool {
	return reader.Kind == writer.Kind || slices.Contains(promotions[reader.Kind], writer.Kind)
}

// namesMatch ignores namespaces, except in aliases.
func (c *comparison) namesMatch(reader, writer *Type) bool {
	return reader.Name.simple == writer.Name.simple || c.spend(len(reader.aliases)) && slices.Contains(reader.aliases, writer.Name)
}

func (c *comparison) fields(reader, writer *Type) (problems []problem) {
	written := map[string]*Field{}
	for _, f := range writer.Fields {
		written[f.Name] = f
	}
	c.spend(len(written))
	for _, f := range reader.Fields {
		if !c.spend(1 + len(f.aliases)) {
			return nil
		}
		var matches []*Field
		for _, name := range append([]string{f.Name}, f.aliases...) {
			if match := written[name]; match != nil && !slices.Contains(matches, match) && len(matches) < 2 {
				matches = append(matches, match)
			}
		}
		var found []problem
		switch {
		case len(matches) > 1: // Java throws an exception
			found = one("AMBIGUOUS_ALIAS", "its name and aliases match the writer's fields %.100s and %.100s", matches[0].Name, matches[1].Name)
		case len(matches) == 1:
			found = c.compare(f.Type, matches[0].Type)
		case !f.hasDefault:
			found = one("READER_FIELD_MISSING_DEFAULT_VALUE", "it has no default, and the writer does not have it")
		}
		for _, p := range found {
			if p.field == "" && len(problems) < problemsMax {
				p.field = fmt.Sprintf("%s.%.100s", reader.Name, f.Name)
			}
			problems = merge(problems, p)
		}
	}
	return problems
}

func (c *comparison) symbols(reader, writer *Type) []problem {
	c.spend(len(reader.Symbols) + len(writer.Symbols))
	known := map[any]bool{}
	for _, symbol := range reader.Symbols {
		known[symbol] = true
	}
	missing := slices.DeleteFunc(slices.Clone(writer.Symbols), func(symbol string) bool { return known[symbol] })
	if len(missing) == 0 || known[reader.defaultsTo] {
		return nil
	}
	return one("MISSING_ENUM_SYMBOLS", "the reader's %s has no default, and lacks the symbols %.100s", describe(reader), missing[:min(len(missing), problemsMax)])
}

func one(code, text string, values ...any) []problem {
	return []problem{{code: code, text: fmt.Sprintf(text, values...)}}
}

func merge(problems []problem, more ...problem) []problem {
	for _, p := range more {
		if len(problems) < problemsMax && !slices.Contains(problems, p) {
			problems = append(problems, p)
		}
	}
	return problems
}

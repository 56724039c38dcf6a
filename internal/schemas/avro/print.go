package avro

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/schemas/jsontree"
)

// printer turns types into the JSON of Java's Schema.toString.
type printer struct {
	known  map[name]bool // the types that are printed as their names
	sorted bool          // for the normalized text
	dotted bool          // a known type without a namespace is ".Name", which cannot mean another one
	// outline leaves out what Java ignores when it compares types, and the definitions of all types but the first.
	outline bool
}

func (p printer) print(t *Type, referred []name) string {
	p.known = map[name]bool{}
	for _, name := range referred {
		p.known[name] = true
	}
	return jsontree.Style{Number: javaNumber}.Print(p.tree(t, ""))
}

// outline is the same for two definitions of a name that Java takes for one.
func outline(t *Type) string {
	p := printer{known: map[name]bool{}, outline: true}
	return jsontree.Style{Number: javaNumber, Sorted: true}.Print(p.tree(t, ""))
}

// describe names a type in a message.
func describe(t *Type) string {
	switch {
	case t.Name != name{}:
		return t.Kind + " " + t.Label()
	case t.Kind != "union":
		return t.Kind
	}
	const branchesMax = 10
	var labels []string
	for _, branch := range t.Branches[:min(len(t.Branches), branchesMax)] {
		labels = append(labels, branch.Label())
	}
	if len(t.Branches) > branchesMax {
		labels = append(labels, "…")
	}
	return "[" + strings.Join(labels, ", ") + "]"
}

func (p printer) tree(t *Type, space string) any {
	out := &jsontree.Object{}
	out.Set("type", t.Kind)
	switch t.Kind {
	case "union":
		return each(t.Branches, func(branch *Type) any { return p.tree(branch, space) })
	case "array":
		out.Set("items", p.tree(t.Items, space))
	case "map":
		out.Set("values", p.tree(t.Items, space))
	case "record", "enum", "fixed":
		if p.known[t.Name] || p.outline && len(p.known) > 0 {
			if p.dotted {
				return t.Name.space + "." + t.Name.simple
			}
			return t.Name.within(space)
		}
		p.known[t.Name] = true
		p.define(out, t, space)
	default:
		if len(t.properties.Keys) == 0 {
			return t.Kind
		}
	}
	p.properties(out, t.properties)
	var aliases []string
	named := t.aliases
	if p.sorted {
		named = slices.SortedFunc(slices.Values(named), func(a, b name) int { return strings.Compare(a.String(), b.String()) })
	}
	for _, alias := range named {
		if text := alias.within(t.Name.space); alias.space == "" && t.Name.space != "" {
			aliases = append(aliases, "."+text) // Java drops the dot, and so moves the alias into the namespace
		} else {
			aliases = append(aliases, text)
		}
	}
	p.aliases(out, aliases)
	return out
}

func (p printer) define(out *jsontree.Object, t *Type, space string) {
	if t.isError {
		out.Set("type", "error")
	}
	out.Set("name", t.Name.simple)
	if t.Name.space != space {
		out.Set("namespace", t.Name.space)
	}
	if !p.sorted || t.doc != nil && *t.doc != "" {
		p.doc(out, t.doc)
	}
	switch t.Kind {
	case "record":
		out.Set("fields", each(t.Fields, func(f *Field) any { return p.field(f, t.Name.space) }))
	case "enum":
		out.Set("symbols", each(t.Symbols, asAny))
		if t.hasDefault && !p.outline {
			out.Set("default", t.defaultsTo)
		}
	case "fixed":
		out.Set("size", json.Number(strconv.FormatInt(t.Size, 10)))
	}
}

func (p printer) field(f *Field, space string) any {
	out := &jsontree.Object{}
	out.Set("name", f.Name)
	out.Set("type", p.tree(f.Type, space))
	p.doc(out, f.doc)
	if f.hasDefault {
		out.Set("default", p.value(f.defaultsTo, f.Type))
	}
	if f.order != "" {
		out.Set("order", f.order)
	}
	p.aliases(out, p.ordered(f.aliases))
	p.properties(out, f.properties)
	return out
}

func (p printer) doc(out *jsontree.Object, doc *string) {
	if doc != nil && !p.outline {
		out.Set("doc", *doc)
	}
}

func (p printer) aliases(out *jsontree.Object, aliases []string) {
	if len(aliases) > 0 && !p.outline {
		out.Set("aliases", each(aliases, asAny))
	}
}

func (p printer) properties(out *jsontree.Object, properties jsontree.Object) {
	for _, key := range p.ordered(properties.Keys) {
		out.Set(key, p.value(properties.Values[key], nil))
	}
}

// value returns a property, or the default for a type. Normalizing sorts keys, and gives a float a decimal point.
func (p printer) value(tree any, of *Type) any {
	if !p.sorted {
		return tree
	}
	switch tree := tree.(type) {
	case json.Number:
		if of != nil && (of.Kind == "float" || of.Kind == "double") {
			return unquoted(string(tree))
		}
	case []any:
		return each(tree, func(item any) any { return p.value(item, nil) })
	case *jsontree.Object:
		out := &jsontree.Object{}
		p.properties(out, *tree)
		return out
	}
	return tree
}

func (p printer) ordered(texts []string) []string {
	if p.sorted {
		return slices.Sorted(slices.Values(texts))
	}
	return texts
}

// within returns the shortest text for the name in a namespace.
func (n name) within(space string) string {
	if n.space != space || slices.Contains(primitives, n.simple) ||
		slices.Contains([]string{"record", "enum", "fixed", "array", "map", "union"}, n.simple) {
		return n.String()
	}
	return n.simple
}

func each[T any](items []T, tree func(T) any) []any {
	trees := make([]any, len(items))
	for i, item := range items {
		trees[i] = tree(item)
	}
	return trees
}

func asAny(text string) any { return text }

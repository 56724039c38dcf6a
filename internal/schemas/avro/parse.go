package avro

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"understudy/internal/schemas/jsontree"
)

var (
	primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}
	// Java drops these keys where they mean nothing, and keeps all others as properties.
	typeKeys  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"}
	fieldKeys = []string{"type", "name", "doc", "aliases", "default", "order"}
)

// parser reads a schema's references, and then the schema. It keeps its first error, and continues to the end.
type parser struct {
	strict bool
	named  map[name]*Type
	err    error

	// A name can be used before its definition ends, so these wait for the end of the text: first links, then checks.
	links, checks []func()
	steps         int
}

func (p *parser) fail(message string, values ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(message, values...)
	}
}

// failIfStrict is for a fault that other registries may have stored.
func (p *parser) failIfStrict(message string, values ...any) {
	if p.strict {
		p.fail(message, values...)
	}
}

func (p *parser) document(text string) (root *Type, err error) {
	tree, err := jsontree.Parse(withoutComments(text), depthMax)
	if err != nil {
		return nil, err
	}
	p.links, p.checks = nil, nil
	p.parse(&root, tree, "")
	for _, step := range slices.Concat(p.links, p.checks) {
		if p.err == nil {
			step()
		}
	}
	return root, p.err
}

// parse stores a type in a place, at the latest when the links are made.
func (p *parser) parse(place **Type, tree any, space string) {
	if p.err != nil {
		return
	}
	switch tree := tree.(type) {
	case string:
		p.find(place, tree, space)
	case []any:
		*place = p.union(tree, space)
	case *jsontree.Object:
		kind, isText := tree.Values["type"].(string)
		if slices.Contains(primitives, kind) || slices.Contains([]string{"array", "map", "record", "error", "enum", "fixed"}, kind) {
			*place = p.definition(kind, tree, space)
			return
		}
		if inner := tree.Values["type"]; inner == nil || !isText && p.strict {
			p.fail(`%s needs a "type" that is a string`, jsontree.Excerpt(tree))
		}
		p.parse(place, tree.Values["type"], space) // Java took {"type":"Name"} before 1.12.2
	default:
		p.fail("%s is no type", jsontree.Excerpt(tree))
	}
}

func (p *parser) find(place **Type, text, space string) {
	if slices.Contains(primitives, text) {
		*place = &Type{Kind: text}
		return
	}
	inSpace, bare := p.name(text, space), p.name(text, "")
	link := func() bool {
		*place = cmp.Or(p.named[inSpace], p.named[bare])
		return *place != nil
	}
	if !link() {
		p.links = append(p.links, func() {
			// Java finds a type of no namespace only after its definition.
			if !link() || p.strict && p.named[inSpace] == nil {
				p.fail("the type %q is not defined, and no reference has it", inSpace)
			}
		})
	}
}

func (p *parser) union(trees []any, space string) *Type {
	t := &Type{Kind: "union", Branches: make([]*Type, len(trees))}
	for i, tree := range trees {
		p.parse(&t.Branches[i], tree, space)
	}
	p.checks = append(p.checks, func() {
		labels := make([]string, len(trees))
		for i, branch := range t.Branches {
			if labels[i] = branch.Label(); branch.Kind == "union" {
				p.failIfStrict("a union has another union as a branch")
			}
		}
		p.distinct("a union", "branch", labels)
	})
	return t
}

func (p *parser) definition(kind string, tree *jsontree.Object, space string) *Type {
	t := &Type{Kind: kind, Scale: wholeNumber(tree.Values["scale"])}
	t.Logical, _ = tree.Values["logicalType"].(string)
	for _, key := range tree.Keys {
		if !slices.Contains(typeKeys, key) && (kind != "enum" || key != "default") {
			t.properties.Set(key, tree.Values[key])
		}
	}
	switch kind {
	case "array":
		p.parse(&t.Items, p.needed(tree, "items"), space)
	case "map":
		p.parse(&t.Items, p.needed(tree, "values"), space)
	case "record", "error", "enum", "fixed":
		return p.namedType(t, tree, space)
	}
	return t
}

func (p *parser) namedType(t *Type, tree *jsontree.Object, space string) *Type {
	if own, has := tree.Values["namespace"].(string); has {
		space = own
	}
	t.Name, t.doc = p.name(p.nameOf(tree), space), docOf(tree)
	for part := range strings.SplitSeq(t.Name.String(), ".") {
		p.checkName(part)
	}
	if t.Name.space == "" && slices.Contains(primitives, t.Name.simple) {
		p.failIfStrict("a %s cannot have the name of the primitive type %s", t.Kind, t.Name)
	}
	for _, text := range p.aliases(tree) {
		t.aliases = append(t.aliases, p.name(text, t.Name.space))
		p.checkName(t.aliases[len(t.aliases)-1].simple)
	}
	t.aliases = withoutRepeats(t.aliases)
	switch t.Kind {
	case "enum":
		p.enum(t, tree)
	case "fixed":
		t.Size = wholeNumber(tree.Values["size"])
		if !isInteger(tree.Values["size"], 32) || t.Size < 0 || t.Size > math.MaxInt32-8 {
			p.failIfStrict(`the fixed %s needs a "size" that is a number of bytes`, t.Name)
		}
	default:
		p.record(t, tree)
	}
	first := p.named[t.Name]
	if first == nil {
		p.named[t.Name] = t
		return t
	}
	if p.strict {
		p.checks = append(p.checks, func() {
			if outline(first) != outline(t) {
				p.fail("the type %s has two different definitions", t.Name)
			}
		})
	}
	return first
}

func (p *parser) enum(t *Type, tree *jsontree.Object) {
	for _, item := range p.list(t, tree, "symbols") {
		symbol, isText := item.(string)
		if !isText {
			symbol = jsontree.Excerpt(item)
			p.failIfStrict("the symbol %s of %s is no string", symbol, t.Name)
		}
		p.checkName(symbol)
		t.Symbols = append(t.Symbols, symbol)
	}
	p.distinct("the enum "+t.Label(), "symbol", t.Symbols)
	if symbol, has := tree.Values["default"].(string); has {
		if t.hasDefault, t.defaultsTo = true, symbol; !slices.Contains(t.Symbols, symbol) {
			p.failIfStrict("the default %.100q of the enum %s is none of its symbols", symbol, t.Name)
		}
	}
}

func (p *parser) record(t *Type, tree *jsontree.Object) {
	t.Kind, t.isError = "record", t.Kind == "error"
	var names []string
	for _, item := range p.list(t, tree, "fields") {
		field, isObject := item.(*jsontree.Object)
		if !isObject {
			p.fail("%s is no field of %s", jsontree.Excerpt(item), t.Name)
			return
		}
		f := p.field(t, field)
		t.Fields, names = append(t.Fields, f), append(names, f.Name)
	}
	p.distinct("the record "+t.Label(), "field", names)
}

func (p *parser) field(record *Type, tree *jsontree.Object) *Field {
	f := &Field{Name: p.nameOf(tree), aliases: withoutRepeats(p.aliases(tree)), notes: notes{doc: docOf(tree)}}
	p.checkName(f.Name)
	p.parse(&f.Type, p.needed(tree, "type"), record.Name.space)
	if value, has := tree.Values["order"]; has {
		text, _ := value.(string)
		switch order := strings.ToLower(text); order {
		case "ascending":
		case "descending", "ignore":
			f.order = order
		default:
			p.failIfStrict("the order of the field %s.%.100s is not ascending, descending or ignore", record.Name, f.Name)
		}
	}
	for _, key := range tree.Keys {
		if !slices.Contains(fieldKeys, key) {
			f.properties.Set(key, tree.Values[key])
		}
	}
	if f.defaultsTo, f.hasDefault = tree.Values["default"]; f.hasDefault {
		if f.Type != nil && (f.Type.Kind == "float" || f.Type.Kind == "double") {
			f.defaultsTo = unquoted(f.defaultsTo)
		}
		if p.strict {
			p.checks = append(p.checks, func() { p.checkDefault(record, f) })
		}
	}
	return f
}

func (p *parser) needed(tree *jsontree.Object, key string) any {
	if tree.Values[key] == nil && p.err == nil {
		p.fail("%s has no %q", jsontree.Excerpt(tree), key)
	}
	return tree.Values[key]
}

func (p *parser) list(t *Type, tree *jsontree.Object, key string) []any {
	items, isList := tree.Values[key].([]any)
	if !isList {
		p.failIfStrict("the %s %s needs an array of %q", t.Kind, t.Name, key)
	}
	return items
}

func (p *parser) nameOf(tree *jsontree.Object) string {
	text, isText := p.needed(tree, "name").(string)
	if !isText && p.err == nil {
		p.fail("the name %s is no string", jsontree.Excerpt(tree.Values["name"]))
	}
	return text
}

func (p *parser) name(text, space string) name {
	if dot := strings.LastIndexByte(text, '.'); dot >= 0 {
		space, text = text[:dot], text[dot+1:]
	}
	if !p.checkLength(text, space) {
		return name{}
	}
	return name{space, text}
}

func (p *parser) checkLength(text, space string) bool {
	fits := len(space)+len(text) <= nameBytesMax
	if !fits {
		p.fail("the name %.100q has more than %d bytes, with its namespace if it has one", text, nameBytesMax)
	}
	return fits
}

// checkName follows the specification, as Confluent's registry does. By default, Java also takes other letters.
func (p *parser) checkName(text string) {
	p.checkLength(text, "")
	valid := text != ""
	for i, r := range text {
		valid = valid && r <= unicode.MaxASCII && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r))
	}
	if !valid {
		p.failIfStrict("%.100q is no valid name: use A to Z, a to z, digits and _, and begin with no digit", text)
	}
}

func (p *parser) aliases(tree *jsontree.Object) (aliases []string) {
	value, has := tree.Values["aliases"]
	items, isList := value.([]any)
	for _, item := range items {
		if alias, isText := item.(string); isText {
			p.checkLength(alias, "")
			aliases = append(aliases, alias)
		}
	}
	if has && (!isList || len(aliases) < len(items)) {
		p.failIfStrict("the aliases %s are no array of strings", jsontree.Excerpt(value))
	}
	return aliases
}

func (p *parser) distinct(owner, part string, names []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if seen[name] {
			p.failIfStrict("%s has the %s %.100s twice", owner, part, name)
		}
		seen[name] = true
	}
}

func docOf(tree *jsontree.Object) *string {
	if doc, has := tree.Values["doc"].(string); has {
		return &doc
	}
	return nil
}

func withoutRepeats[T comparable](items []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(items, func(item T) bool {
		defer func() { seen[item] = true }()
		return seen[item]
	})
}

// wholeNumber also takes a number in quotes. It returns 0 if there is none.
func wholeNumber(value any) int64 {
	text, _ := value.(string)
	if number, isNumber := value.(json.Number); isNumber {
		text = string(number)
	}
	number, _ := strconv.ParseFloat(text, 64)
	return int64(number)
}

// withoutComments replaces the comments that Java allows with spaces.
func withoutComments(text string) string {
	out := []byte(text)
	for i, inString := 0, false; i < len(text); i++ {
		size := 0
		switch rest := text[i:]; {
		case inString && rest[0] == '\\':
			i++
		case rest[0] == '"':
			inString = !inString
		case inString:
		case strings.HasPrefix(rest, "//"):
			if size = strings.IndexAny(rest, "\r\n"); size < 0 {
				size = len(rest)
			}
		case strings.HasPrefix(rest, "/*"):
			end := strings.Index(rest[2:], "*/")
			if end < 0 {
				return string(out)
			}
			size = end + len("/**/")
		}
		i += max(0, copy(out[i:], strings.Repeat(" ", size))-1)
	}
	return string(out)
}

package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// An option is an option, a field of a message within one, or an item of a list.
type option struct {
	name     string // empty for an item
	scalar   string // as it is printed; or else the value is made of members
	members  []option
	isList   bool
	isCustom bool // its definition is neither Google's nor Confluent's
}

// optionSet is one of FileOptions, FieldOptions and so on. A text's options begin as uninterpreted ones.
type optionSet interface {
	proto.Message
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

const uninterpreted = "uninterpreted_option"

// optionsOf returns the options of a set. With types, it also reads the custom options of a descriptor.
func optionsOf(set optionSet, types *dynamicpb.Types) ([]option, error) {
	known := set.ProtoReflect()
	if len(known.GetUnknown()) > 0 && types != nil {
		var err error
		if known, err = reread(set, types); err != nil {
			return nil, err
		}
	}
	var options []option
	for _, field := range setFields(known) {
		name := string(field.Name())
		if field.IsExtension() {
			name = "(" + string(field.FullName()) + ")"
		} else if name == uninterpreted {
			continue
		}
		values := []option{optionOfField(field, known.Get(field))}
		if values[0].isList { // an option has no syntax for lists, but it can be repeated
			values = values[0].members
		}
		for _, value := range values {
			value.name, value.isCustom = name, field.IsExtension() && field.FullName().Parent() != "confluent"
			options = append(options, value)
		}
	}
	for _, written := range set.GetUninterpretedOption() {
		one, err := optionOfText(written)
		if err != nil {
			return nil, err
		}
		options = append(options, one)
	}
	return options, nil
}

func reread(set optionSet, types *dynamicpb.Types) (_ protoreflect.Message, err error) {
	malformed := errors.New("the descriptor has an option that is malformed or nested too deeply")
	// Version 1.36.12 of the library panics if an entry of a map repeats its key with another wire type.
	defer func() {
		if recover() != nil {
			err = malformed
		}
	}()
	serialized, err := proto.MarshalOptions{AllowPartial: true}.Marshal(set)
	known := set.ProtoReflect().New()
	options := proto.UnmarshalOptions{Resolver: types, RecursionLimit: 2 * depthMax, AllowPartial: true}
	if err != nil || options.Unmarshal(serialized, known.Interface()) != nil {
		return nil, malformed
	}
	return known, nil
}

// setFields returns the fields that a message has: its own in the order of their declaration, then the extensions.
func setFields(m protoreflect.Message) (fields []protoreflect.FieldDescriptor) {
	for field := range m.Range {
		fields = append(fields, field)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int {
		if a.IsExtension() || b.IsExtension() {
			return cmp.Or(compareBools(a.IsExtension(), b.IsExtension()), cmp.Compare(a.Number(), b.Number()))
		}
		return cmp.Compare(a.Index(), b.Index())
	})
	return fields
}

func optionOfField(field protoreflect.FieldDescriptor, value protoreflect.Value) option {
	o := option{isList: field.IsList() || field.IsMap()}
	switch {
	case field.IsList():
		for i := range value.List().Len() {
			o.members = append(o.members, optionOfValue(field, value.List().Get(i)))
		}
	case field.IsMap():
		for key, value := range value.Map().Range {
			entry := []option{optionOfValue(field.MapKey(), key.Value()), optionOfValue(field.MapValue(), value)}
			entry[0].name, entry[1].name = "key", "value"
			o.members = append(o.members, option{members: entry})
		}
		slices.SortFunc(o.members, func(a, b option) int { return cmp.Compare(a.members[0].scalar, b.members[0].scalar) })
	default:
		return optionOfValue(field, value)
	}
	return o
}

func optionOfValue(field protoreflect.FieldDescriptor, value protoreflect.Value) (o option) {
	switch plain := value.Interface().(type) {
	case protoreflect.Message:
		for _, inner := range setFields(plain) {
			member := optionOfField(inner, plain.Get(inner))
			member.name = inner.TextName()
			o.members = append(o.members, member)
		}
		return o
	case protoreflect.EnumNumber:
		if symbol := field.Enum().Values().ByNumber(plain); symbol != nil {
			return option{scalar: SymbolName(symbol)}
		}
	}
	return option{scalar: literal(value.Interface())}
}

func optionOfText(written *descriptorpb.UninterpretedOption) (o option, err error) {
	switch {
	case written.AggregateValue != nil:
		tree, err := parseSyntax("(option)", "option o = {"+written.GetAggregateValue()+"\n};")
		if err != nil {
			return o, err
		}
		if len(tree.Decls) != 1 {
			return o, errors.New("the descriptor has an option with unbalanced braces")
		}
		o = optionOfSyntax(tree.Decls[0].(*ast.OptionNode).Val)
	case written.IdentifierValue != nil:
		o.scalar = word(written.GetIdentifierValue())
	default:
		o.scalar = literal(scalarOf(written))
	}
	var parts []string
	for _, part := range written.Name {
		name := part.GetNamePart()
		if !isName(name) {
			return o, errName(name)
		}
		if part.GetIsExtension() {
			name = "(" + name + ")"
		}
		parts = append(parts, name)
	}
	o.name = strings.Join(parts, ".")
	o.isCustom = strings.HasPrefix(o.name, "(") && !strings.HasPrefix(o.name, "(confluent.")
	return o, nil
}

// scalarOf returns the number or the text of an option.
func scalarOf(written *descriptorpb.UninterpretedOption) any {
	switch {
	case written.PositiveIntValue != nil:
		return written.GetPositiveIntValue()
	case written.NegativeIntValue != nil:
		return written.GetNegativeIntValue()
	case written.DoubleValue != nil:
		return written.GetDoubleValue()
	}
	return string(written.StringValue) + written.GetIdentifierValue()
}

func optionOfSyntax(node ast.ValueNode) (o option) {
	switch value := node.Value().(type) {
	case []ast.ValueNode:
		o.isList = true
		for _, item := range value {
			o.members = append(o.members, optionOfSyntax(item))
		}
	case []*ast.MessageFieldNode:
		for _, field := range value {
			member := optionOfSyntax(field.Val)
			member.name = field.Name.Value()
			o.members = append(o.members, member)
		}
	default:
		o.scalar = literal(value)
	}
	return o
}

// literal returns a number, a text or an identifier as a .proto file has it.
func literal(value any) string {
	switch value := value.(type) {
	case string:
		return quote(value)
	case []byte:
		return quote(string(value))
	case float32:
		return floatLiteral(float64(value), 32)
	case float64:
		return floatLiteral(value, 64)
	}
	return fmt.Sprint(value)
}

func floatLiteral(value float64, bits int) string {
	if math.IsInf(value, 0) || math.IsNaN(value) {
		return strings.ToLower(strings.TrimPrefix(fmt.Sprint(value), "+"))
	}
	text := word(strconv.FormatFloat(value, 'g', -1, bits))
	if !strings.ContainsAny(text, ".e") {
		text += ".0"
	}
	return text
}

// word returns an identifier or a number. Any other text from a descriptor gets quotes.
func word(text string) string {
	if _, err := strconv.ParseFloat(text, 64); err == nil || isName(text) {
		return strings.ReplaceAll(text, "+", "") // the parser of Java's clients fails at 1e+10
	}
	return quote(text)
}

func quote(text string) string { return `"` + escape(text, false) + `"` }

// escape writes control characters and malformed UTF-8 in octal, and with asBytes all that is not ASCII.
func escape(text string, asBytes bool) string {
	var out []byte
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch i := strings.IndexRune("\n\r\t\"'\\", r); {
		case i >= 0:
			out = append(out, '\\', `nrt"'\`[i])
		case unicode.IsControl(r) || r == utf8.RuneError || asBytes && r >= utf8.RuneSelf:
			for _, b := range []byte(text[:size]) {
				out = fmt.Appendf(out, `\%03o`, b)
			}
		default:
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return string(out)
}

// unescape reads the default of a field of bytes, which a descriptor has with C's escapes.
func unescape(text string) string {
	var out []byte
	for text != "" {
		b, rest := text[0], text[1:]
		if b == '\\' && rest != "" {
			if r, _, after, err := strconv.UnquoteChar(text, rest[0]); err == nil {
				b, rest = byte(r), after
			}
		}
		out, text = append(out, b), rest
	}
	return string(out)
}

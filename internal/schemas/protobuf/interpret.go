package protobuf

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// interpret gives the options of a text the form that they have in a compiler's descriptor. An option that is unknown,
// or whose value does not fit, stays uninterpreted.
func (s *scope) interpret(f *file) {
	in := interpreter{s.types(), s.top.enter(f.descriptor.GetPackage())}
	in.options(f.descriptor.Options)
	in.message(topLevel(f.descriptor))
	for _, service := range f.descriptor.Service {
		in.options(service.Options)
		for _, method := range service.Method {
			in.options(method.Options)
		}
	}
}

type interpreter struct {
	types  *dynamicpb.Types
	within *symbol
}

func (in interpreter) message(m *descriptorpb.DescriptorProto) {
	in.options(m.Options)
	for _, field := range fieldsOf(m) {
		interpretField(field)
		in.options(field.Options)
	}
	for _, oneof := range m.OneofDecl {
		in.options(oneof.Options)
	}
	for _, numbers := range m.ExtensionRange {
		in.options(numbers.Options)
	}
	for _, enum := range m.EnumType {
		in.options(enum.Options)
		for _, value := range enum.Value {
			in.options(value.Options)
		}
	}
	for _, nested := range m.NestedType {
		if member := in.within.members[nested.GetName()]; member != nil {
			interpreter{in.types, member}.message(nested)
		}
	}
}

func (in interpreter) options(set optionSet) {
	all := set.GetUninterpretedOption()
	if len(all) == 0 {
		return
	}
	m := set.ProtoReflect()
	field := m.Descriptor().Fields().ByName(uninterpreted)
	m.Clear(field)
	for _, written := range all {
		if one := m.New().Interface(); in.option(written, one) {
			proto.Merge(set, one)
		} else {
			m.Mutable(field).List().Append(protoreflect.ValueOfMessage(written.ProtoReflect()))
		}
	}
}

// option reads (a).b = 1 as the text format reads [a] { b: 1 }, and reports whether that fits.
func (in interpreter) option(written *descriptorpb.UninterpretedOption, into proto.Message) bool {
	value, err := optionOfText(written)
	if err != nil {
		return false
	}
	for _, part := range slices.Backward(written.Name) {
		value.name = part.GetNamePart()
		if part.GetIsExtension() {
			extension := in.within.find(value.name, true)
			if extension == nil {
				return false
			}
			value.name = "[" + extension.name[1:] + "]"
		}
		value = option{members: []option{value}}
	}
	p := printer{style: style{bytesMax: totalBytesMax}}
	p.value(value.members[0].name+": ", value.members[0], "")
	return p.err == nil && value.members[0].name != uninterpreted &&
		prototext.UnmarshalOptions{Resolver: in.types, AllowPartial: true}.Unmarshal(p.out, into) == nil
}

// interpretField moves default and json_name, which a text has among the options, to where a descriptor has them.
func interpretField(field *descriptorpb.FieldDescriptorProto) {
	field.JsonName = new(jsonName(field.GetName()))
	if field.Options == nil {
		return
	}
	field.Options.UninterpretedOption = slices.DeleteFunc(field.Options.UninterpretedOption, func(written *descriptorpb.UninterpretedOption) bool {
		switch {
		case written.AggregateValue != nil:
			return false
		case hasName(written, "json_name") && written.StringValue != nil:
			field.JsonName = new(string(written.StringValue))
		case hasName(written, "default"):
			field.DefaultValue = new(defaultOf(field, scalarOf(written)))
		default:
			return false
		}
		return true
	})
}

// defaultOf returns the same text for all spellings of a value.
func defaultOf(field *descriptorpb.FieldDescriptorProto, value any) string {
	text, isText := value.(string)
	if !isText {
		text = literal(value)
	}
	switch kind := protoreflect.Kind(field.GetType()); {
	case field.Type == nil:
	case kind == protoreflect.BytesKind:
		return escape(text, true)
	case kind == protoreflect.FloatKind || kind == protoreflect.DoubleKind:
		bits := 64
		if kind == protoreflect.FloatKind {
			bits = 32
		}
		number, err := strconv.ParseFloat(text, bits)
		if err == nil && number == math.Trunc(number) && math.Abs(number) < 1e15 {
			return strconv.FormatFloat(number, 'f', -1, bits)
		} else if err == nil {
			return strings.TrimSuffix(floatLiteral(number, bits), ".0")
		}
	}
	return text
}

func hasName(written *descriptorpb.UninterpretedOption, name string) bool {
	return len(written.Name) == 1 && !written.Name[0].GetIsExtension() && written.Name[0].GetNamePart() == name
}

// hasOption reports whether a set has an uninterpreted option whose value is an identifier.
func hasOption(set optionSet, name, value string) bool {
	return slices.ContainsFunc(set.GetUninterpretedOption(), func(written *descriptorpb.UninterpretedOption) bool {
		return hasName(written, name) && written.GetIdentifierValue() == value
	})
}

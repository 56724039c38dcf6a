package schemaregistry

import (
	"cmp"
	"encoding/base64"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"understudy/internal/schemas/protobuf"
)

// protoWriter writes Protobuf's JSON, as protojson does. That one refuses a whole record for a single value, such as an
// Any of an unknown type or a time after the year 9999, and it drops unknown fields without a trace.
type protoWriter struct{ types *dynamicpb.Types }

func (w protoWriter) message(out []byte, m protoreflect.Message) []byte {
	if special := w.special(m); special != nil {
		return append(out, special...)
	}
	var fields, extensions []protoreflect.FieldDescriptor
	for i := range m.Descriptor().Fields().Len() {
		if field := m.Descriptor().Fields().Get(i); m.Has(field) || !field.HasPresence() {
			fields = append(fields, field)
		}
	}
	for field := range m.Range {
		if field.IsExtension() {
			extensions = append(extensions, field)
		}
	}
	slices.SortFunc(extensions, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.FullName(), b.FullName()) })
	out = append(out, '{')
	for _, field := range append(fields, extensions...) {
		out = w.field(appendName(appendComma(out), field.TextName()), field, m.Get(field))
	}
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		out = appendString(appendName(appendComma(out), "@unknown"), base64.StdEncoding.EncodeToString(unknown))
	}
	return append(out, '}')
}

// special returns the JSON of a message that has a form of its own and fits it, or nil.
func (w protoWriter) special(m protoreflect.Message) []byte {
	switch name, fields := m.Descriptor().FullName(), m.Descriptor().Fields(); {
	case len(m.GetUnknown()) > 0:
	case name.Parent() == "google.protobuf" && protobuf.IsStandard(m.Descriptor().ParentFile()):
		options := protojson.MarshalOptions{Resolver: w.types, UseProtoNames: true, EmitDefaultValues: true}
		if text, err := options.Marshal(m.Interface()); err == nil {
			text, _ = decodeJSON(text) // protojson adds spaces at random
			return text
		}
	case name == "confluent.type.Decimal" && fields.ByName("value") != nil && fields.ByName("scale") != nil:
		unscaled, isBytes := m.Get(fields.ByName("value")).Interface().([]byte)
		scale, isNumber := m.Get(fields.ByName("scale")).Interface().(int32)
		if isBytes && isNumber && len(unscaled) <= decimalBytesMax {
			return appendDecimal(nil, unscaled, int64(scale))
		}
	}
	return nil
}

func (w protoWriter) field(out []byte, field protoreflect.FieldDescriptor, value protoreflect.Value) []byte {
	switch {
	case field.IsList():
		out = append(out, '[')
		for i := range value.List().Len() {
			out = w.single(appendComma(out), field, value.List().Get(i))
		}
		return append(out, ']')
	case field.IsMap():
		var keys []protoreflect.MapKey
		for key := range value.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, compareKeys)
		out = append(out, '{')
		for _, key := range keys {
			out = w.single(appendName(appendComma(out), key.String()), field.MapValue(), value.Map().Get(key))
		}
		return append(out, '}')
	}
	return w.single(out, field, value)
}

func compareKeys(a, b protoreflect.MapKey) int {
	switch a.Interface().(type) {
	case int32, int64:
		return cmp.Compare(a.Int(), b.Int())
	case uint32, uint64:
		return cmp.Compare(a.Uint(), b.Uint())
	}
	return cmp.Compare(a.String(), b.String())
}

func (w protoWriter) single(out []byte, field protoreflect.FieldDescriptor, value protoreflect.Value) []byte {
	switch plain := value.Interface().(type) {
	case protoreflect.Message:
		return w.message(out, plain)
	case string, int64, uint64:
		return appendString(out, value.String())
	case []byte:
		return appendString(out, base64.StdEncoding.EncodeToString(plain))
	case float32:
		return appendFloat(out, plain)
	case float64:
		return appendFloat(out, plain)
	case protoreflect.EnumNumber:
		enum := field.Enum()
		if enum.FullName() == "google.protobuf.NullValue" {
			return append(out, "null"...)
		}
		if symbol := enum.Values().ByNumber(plain); symbol != nil {
			return appendString(out, protobuf.SymbolName(symbol))
		}
	}
	return append(out, value.String()...)
}

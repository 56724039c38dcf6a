package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"understudy/internal/schemas/format"
)

// reasonsMax keeps a refusal short.
const reasonsMax = 100

// A message knows its fields' messages, also those of other files.
type message struct {
	name       string // in full
	descriptor *descriptorpb.DescriptorProto
	fields     []*field // with its extensions
	isEntry    bool     // of a map
	isUsed     bool     // an entry whose field has been seen
}

type field struct {
	*descriptorpb.FieldDescriptorProto
	message *message // nil for scalars and enums
	unknown bool     // its type is in none of the files
	proto2  bool
}

// CannotRead refuses the changes that Confluent's registry refuses, and the others that lose or garble data. It
// compares messages by their full names and fields by their numbers, and follows fields into imported files.
func (s *Schema) CannotRead(writer format.Schema) []string {
	written, ok := writer.(*Schema)
	if !ok {
		return []string{"the writer's schema is not Protobuf"}
	}
	if s.packageName != written.packageName {
		return []string{fmt.Sprintf("the package is %q for the reader, but %q for the writer", s.packageName, written.packageName)}
	}
	c := comparison{seen: map[[2]*message]bool{}}
	own, groups := map[string]*message{}, map[*message]bool{}
	for _, m := range s.declared {
		own[m.name] = m
	}
	for _, m := range written.declared { // a group follows the message that has it
		for _, f := range m.fields {
			groups[f.message] = groups[f.message] || isGroup(f.FieldDescriptorProto)
		}
		switch {
		case m.isEntry || groups[m]: // its field decides
		case own[m.name] == nil:
			c.refuse("the reader lacks the message %s", m.name)
		default:
			c.enqueue(own[m.name], m)
		}
	}
	for i := 0; i < len(c.pairs) && len(c.reasons) < reasonsMax; i++ {
		c.messages(c.pairs[i][0], c.pairs[i][1])
	}
	return c.reasons
}

type comparison struct {
	pairs   [][2]*message // the reader's and the writer's
	seen    map[[2]*message]bool
	reasons []string
}

func (c *comparison) refuse(format string, arguments ...any) {
	if len(c.reasons) < reasonsMax {
		c.reasons = append(c.reasons, fmt.Sprintf(format, arguments...))
	}
}

func (c *comparison) enqueue(reader, writer *message) {
	if pair := [2]*message{reader, writer}; !c.seen[pair] {
		c.seen[pair], c.pairs = true, append(c.pairs, pair)
	}
}

func (c *comparison) messages(reader, writer *message) {
	readable, written := reader.byNumber(), writer.byNumber()
	oneofs := map[string]*field{} // of the reader, each with the first of the writer's fields that it reads
	for _, r := range reader.fields {
		w, oneof := written[r.GetNumber()], reader.oneofOf(r)
		if isRequired(r.FieldDescriptorProto) && (w == nil || !isRequired(w.FieldDescriptorProto)) {
			c.refuse("%s is required for the reader, but not for the writer", reader.describe(r))
		}
		if w != nil {
			c.fields(reader.describe(r), r, w)
		}
		if first := oneofs[oneof]; first == nil && oneof != "" {
			oneofs[oneof] = w
		} else if w != nil && first != nil && (writer.oneofOf(w) == "" || writer.oneofOf(w) != writer.oneofOf(first)) {
			c.refuse("%s is in the reader's oneof %.200s with field %d, but the writer can set both", reader.describe(r), oneof, first.GetNumber())
		}
	}
	for _, w := range writer.fields {
		r, oneof := readable[w.GetNumber()], writer.oneofOf(w)
		if r == nil && isRequired(w.FieldDescriptorProto) {
			c.refuse("%s is required for the writer, and the reader lacks it", writer.describe(w))
		}
		if _, kept := oneofs[oneof]; kept && (r == nil || reader.oneofOf(r) != oneof) {
			c.refuse("%s is in the writer's oneof %.200s, but not in the reader's", writer.describe(w), oneof)
		}
	}
}

func (c *comparison) fields(name string, r, w *field) {
	switch {
	case r.unknown || w.unknown:
		c.refuse("%s cannot be compared, because a schema does not define its type", name)
	case r.family() != w.family():
		c.refuse("%s is %s for the reader, but %s for the writer", name, r.describeType(), w.describeType())
	case r.message != nil && w.message != nil:
		c.enqueue(r.message, w.message)
	case r.family() == "string" || r.GetLabel() == w.GetLabel():
	case r.hasLabel() && w.hasLabel():
		c.refuse("%s is a number that is %s for the reader, but %s for the writer", name,
			protoreflect.Cardinality(r.GetLabel()), protoreflect.Cardinality(w.GetLabel()))
	case isRepeated(w.FieldDescriptorProto) && w.isPacked():
		c.refuse("%s is a single number for the reader, but a packed list for the writer", name)
	}
}

// family is the same for the types that can replace each other, by "Updating A Message Type" in Protobuf's guide.
func (f *field) family() string {
	switch kind := protoreflect.Kind(f.GetType()); kind {
	case protoreflect.Int32Kind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind,
		protoreflect.BoolKind, protoreflect.EnumKind:
		return "varint"
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return "zigzag"
	case protoreflect.BytesKind:
		return "string"
	case protoreflect.Sfixed32Kind, protoreflect.Sfixed64Kind:
		return strings.TrimPrefix(kind.String(), "s")
	case protoreflect.MessageKind:
		return f.describeType()
	default:
		return kind.String()
	}
}

func (f *field) describeType() string {
	switch {
	case isGroup(f.FieldDescriptorProto):
		return "a group"
	case f.message != nil && f.message.isEntry:
		return "a map"
	case f.message != nil:
		return "the message " + f.message.name
	}
	return strings.TrimPrefix(typeOf(f.FieldDescriptorProto), ".")
}

// hasLabel reports whether the text of a field says optional, required or repeated.
func (f *field) hasLabel() bool {
	return isRepeated(f.FieldDescriptorProto) || f.GetProto3Optional() || f.proto2 && f.OneofIndex == nil
}

func (f *field) isPacked() bool {
	if f.Options != nil && f.Options.Packed != nil {
		return f.Options.GetPacked()
	}
	return hasOption(f.Options, "packed", "true") || !f.proto2 && !hasOption(f.Options, "packed", "false")
}

func isEntry(m *descriptorpb.DescriptorProto) bool {
	return len(m.Field) == 2 && len(m.ExtensionRange) == 0 && (m.GetOptions().GetMapEntry() || hasOption(m.Options, "map_entry", "true"))
}

func (m *message) byNumber() map[int32]*field {
	fields := make(map[int32]*field, len(m.fields))
	for _, f := range m.fields {
		fields[f.GetNumber()] = f
	}
	return fields
}

// oneofOf returns the name of a field's oneof. It is empty if there is none.
func (m *message) oneofOf(f *field) string {
	if i := int(f.GetOneofIndex()); inOneof(f.FieldDescriptorProto) && i >= 0 && i < len(m.descriptor.OneofDecl) {
		return m.descriptor.OneofDecl[i].GetName()
	}
	return ""
}

func (m *message) describe(f *field) string {
	return fmt.Sprintf("field %d (%.200s) of %s", f.GetNumber(), f.GetName(), m.name)
}

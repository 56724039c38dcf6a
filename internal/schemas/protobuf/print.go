package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/types/descriptorpb"
)

// printFile returns the text of a file. The layout is the one that Confluent's registry answers with.
func printFile(f *descriptorpb.FileDescriptorProto, s style) (string, error) {
	p := &printer{style: s, proto2: isProto2(f)}
	if !p.proto2 || f.GetSyntax() != "" && !p.sorted {
		p.line("syntax = " + quote(f.GetSyntax()) + ";")
	}
	if f.GetPackage() != "" {
		p.line("package " + p.name(f.GetPackage()) + ";")
	}
	p.section()
	plain, public := importsOf(f)
	for _, path := range sortedIf(p.sorted, plain, strings.Compare) {
		p.line("import " + quote(path) + ";")
	}
	for _, path := range sortedIf(p.sorted, public, strings.Compare) {
		p.line("import public " + quote(path) + ";")
	}
	p.section()
	p.statements(p.optionsOf(f.Options))
	top := p.bodyOf(topLevel(f), p.syntax)
	p.nestedTypes(top)
	p.extensions(top)
	p.section()
	for _, service := range f.Service {
		p.service(service)
	}
	if len(p.out) == 0 { // an empty text is no schema
		return "syntax = \"proto2\";\n", p.err
	}
	return string(p.out), p.err
}

// A body is a message or a file that is being printed.
type body struct {
	*descriptorpb.DescriptorProto
	syntax  []ast.Node                                                           // its declarations, if it is printed as it was written
	nodes   map[string]ast.Node                                                  // those of its messages, groups and enums, by name
	inlined map[*descriptorpb.FieldDescriptorProto]*descriptorpb.DescriptorProto // the types of maps and groups
}

func (p *printer) bodyOf(m *descriptorpb.DescriptorProto, node ast.Node) body {
	b := body{DescriptorProto: m, nodes: map[string]ast.Node{}}
	if p.syntax != nil && node != nil {
		b.syntax = node.(ast.CompositeNode).Children()
		addTypeNodes(b.nodes, b.syntax)
	}
	b.inlined = map[*descriptorpb.FieldDescriptorProto]*descriptorpb.DescriptorProto{}
	indexes, lastDeclared := map[string]int{}, -1
	for i, nested := range m.NestedType {
		if indexes[nested.GetName()] = i; !nested.GetOptions().GetMapEntry() {
			lastDeclared = i
		}
	}
	for _, field := range fieldsOf(m) {
		name := field.GetTypeName()[strings.LastIndexByte(field.GetTypeName(), '.')+1:]
		i, found := indexes[name]
		// Python's serializer counts the entries of maps when it numbers a message. So the entry of a descriptor stays
		// a message in the stored text, and two schemas differ if that shifts the index of another message.
		mayBeMap := p.syntax != nil || p.sorted && (!p.keepsOrder || i > lastDeclared)
		if found && (isGroup(field) || mayBeMap && isMap(field, m.NestedType[i])) {
			b.inlined[field] = m.NestedType[i]
			delete(indexes, name)
		} else if isGroup(field) {
			p.fail(fmt.Errorf("the group %.200s has no message of its own", field.GetName()))
		}
	}
	return b
}

func addTypeNodes(nodes map[string]ast.Node, declarations []ast.Node) {
	for _, node := range declarations {
		switch node := node.(type) {
		case *ast.MessageNode:
			nodes[node.Name.Val] = node
		case *ast.GroupNode:
			nodes[node.Name.Val] = node
		case *ast.EnumNode:
			nodes[node.Name.Val] = node
		case *ast.OneofNode:
			addTypeNodes(nodes, node.Children())
		case *ast.ExtendNode:
			addTypeNodes(nodes, node.Children())
		}
	}
}

// isMap reports whether map<K, V> says all about a field and its message.
func isMap(field *descriptorpb.FieldDescriptorProto, entry *descriptorpb.DescriptorProto) bool {
	if !entry.GetOptions().GetMapEntry() || !isEntry(entry) || len(entry.NestedType)+len(entry.EnumType)+len(entry.Extension) > 0 {
		return false
	}
	key, value := entry.Field[0], entry.Field[1]
	return isRepeated(field) && field.Extendee == nil && entry.GetName() == capitalized(jsonName(field.GetName()))+"Entry" &&
		key.GetNumber() == 1 && value.GetNumber() == 2 && !isRepeated(key) && !isRepeated(value) &&
		!isNamed(key) && !slices.Contains([]string{"float", "double", "bytes"}, typeOf(key))
}

func (p *printer) message(b body) {
	p.reserved(b.syntax, messageRanges(b.ReservedRange), b.ReservedName)
	p.section()
	p.statements(p.optionsOf(b.Options))
	p.section()
	oneofs := make([][]*descriptorpb.FieldDescriptorProto, len(b.OneofDecl))
	for _, field := range sortedIf(p.sorted && !p.keepsOrder, b.Field, byNumber) {
		if i := int(field.GetOneofIndex()); !inOneof(field) {
			p.field(b, field)
		} else if i >= 0 && i < len(oneofs) {
			oneofs[i] = append(oneofs[i], field)
		} else {
			p.fail(fmt.Errorf("field %.200s is in a oneof that its message lacks", field.GetName()))
		}
	}
	p.section()
	oneofs = slices.DeleteFunc(oneofs, func(fields []*descriptorpb.FieldDescriptorProto) bool { return fields == nil })
	for _, fields := range sortedIf(p.sorted && !p.keepsOrder, oneofs, func(a, b []*descriptorpb.FieldDescriptorProto) int { return byNumber(a[0], b[0]) }) {
		oneof := b.OneofDecl[fields[0].GetOneofIndex()]
		p.block("oneof "+p.name(oneof.GetName())+" {", "}", func() {
			p.statements(p.optionsOf(oneof.Options))
			p.section()
			for _, field := range fields {
				p.field(b, field)
			}
		})
	}
	p.section()
	p.extensionRanges(b)
	p.extensions(b)
	p.nestedTypes(b)
}

func (p *printer) nestedTypes(b body) {
	p.section()
	inlined := map[*descriptorpb.DescriptorProto]bool{}
	for _, nested := range b.inlined {
		inlined[nested] = true
	}
	for _, nested := range b.NestedType {
		if !inlined[nested] {
			p.block("message "+p.name(nested.GetName())+" {", "}", func() { p.message(p.bodyOf(nested, b.nodes[nested.GetName()])) })
		}
	}
	for _, enum := range b.EnumType {
		p.block("enum "+p.name(enum.GetName())+" {", "}", func() { p.enum(enum, b.nodes[enum.GetName()]) })
	}
}

func (p *printer) extensions(b body) {
	p.section()
	for rest := b.Extension; len(rest) > 0 && p.err == nil; {
		extendee := rest[0].GetExtendee()
		p.block("extend "+p.name(extendee)+" {", "}", func() {
			for ; len(rest) > 0 && rest[0].GetExtendee() == extendee; rest = rest[1:] {
				p.field(b, rest[0])
			}
		})
	}
}

func (p *printer) field(b body, field *descriptorpb.FieldDescriptorProto) {
	label := ""
	switch {
	case isRepeated(field):
		label = "repeated "
	case isRequired(field):
		label = "required "
	case field.GetProto3Optional() || p.proto2 && !inOneof(field):
		label = "optional "
	}
	number, options := fmt.Sprintf(" = %d", field.GetNumber()), p.fieldOptions(field)
	switch inlined := b.inlined[field]; {
	case isGroup(field) && inlined != nil:
		p.bracketed(label+"group "+p.name(inlined.GetName())+number, options, " {")
		p.continueBlock("}", func() { p.message(p.bodyOf(inlined, b.nodes[inlined.GetName()])) })
	case inlined != nil:
		p.bracketed("map<"+typeOf(inlined.Field[0])+", "+p.name(typeOf(inlined.Field[1]))+"> "+p.name(field.GetName())+number, options, ";")
	default:
		p.bracketed(label+p.name(typeOf(field))+" "+p.name(field.GetName())+number, options, ";")
	}
}

// fieldOptions includes default and json_name, which a descriptor has outside of the options.
func (p *printer) fieldOptions(field *descriptorpb.FieldDescriptorProto) []option {
	var options []option
	if field.DefaultValue != nil {
		value := word(field.GetDefaultValue())
		switch field.GetType() {
		case descriptorpb.FieldDescriptorProto_TYPE_STRING:
			value = quote(field.GetDefaultValue())
		case descriptorpb.FieldDescriptorProto_TYPE_BYTES:
			value = quote(unescape(field.GetDefaultValue()))
		}
		options = append(options, option{name: "default", scalar: value})
	}
	if field.JsonName != nil && (!p.sorted || field.GetJsonName() != jsonName(field.GetName())) {
		options = append(options, option{name: "json_name", scalar: quote(field.GetJsonName())})
	}
	if options = p.optionsOf(field.Options, options...); !p.sorted {
		last := []string{"default", "json_name"}
		slices.SortStableFunc(options, func(a, b option) int { return slices.Index(last, a.name) - slices.Index(last, b.name) })
	}
	return options
}

func (p *printer) enum(enum *descriptorpb.EnumDescriptorProto, node ast.Node) {
	var syntax []ast.Node
	if node != nil {
		syntax = node.(ast.CompositeNode).Children()
	}
	p.reserved(syntax, enumRanges(enum.ReservedRange), enum.ReservedName)
	p.statements(p.optionsOf(enum.Options))
	first := min(1, len(enum.Value)) // it is the default, so it keeps its place
	for _, value := range slices.Concat(enum.Value[:first], sortedIf(p.sorted && !p.keepsOrder, enum.Value[first:], byNumber)) {
		p.bracketed(fmt.Sprintf("%s = %d", p.name(value.GetName()), value.GetNumber()), p.optionsOf(value.Options), ";")
	}
}

func (p *printer) service(service *descriptorpb.ServiceDescriptorProto) {
	argument := func(name string, streams bool) string {
		if streams {
			return "(stream " + p.name(name) + ")"
		}
		return "(" + p.name(name) + ")"
	}
	p.block("service "+p.name(service.GetName())+" {", "}", func() {
		p.statements(p.optionsOf(service.Options))
		p.section()
		for _, method := range service.Method {
			head := "rpc " + p.name(method.GetName()) + " " + argument(method.GetInputType(), method.GetClientStreaming()) +
				" returns " + argument(method.GetOutputType(), method.GetServerStreaming())
			if options := p.optionsOf(method.Options); len(options) > 0 {
				p.block(head+" {", "};", func() { p.statements(options) })
			} else {
				p.line(head + ";")
			}
		}
	})
}

func sortedIf[T any](sorted bool, items []T, compare func(a, b T) int) []T {
	if sorted {
		return slices.SortedStableFunc(slices.Values(items), compare)
	}
	return items
}

func byNumber[T interface{ GetNumber() int32 }](a, b T) int {
	return cmp.Compare(a.GetNumber(), b.GetNumber())
}

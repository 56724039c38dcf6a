package protobuf

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A file is a schema, a reference or a built-in import.
type file struct {
	descriptor *descriptorpb.FileDescriptorProto      // scope.add gives it full names
	syntax     *ast.FileNode                          // nil for a descriptor, and for a reference
	entries    map[*descriptorpb.DescriptorProto]bool // the messages that the parser made for map<K, V>
	flaw       error                                  // breaks a rule of the language, but registries have stored it

	// scope.add fills in the rest.
	messages []*message
	needs    []*file                     // the other files whose types it uses
	built    protoreflect.FileDescriptor // nil with err
	err      error                       // why its data cannot be decoded
}

var errEditions = errors.New("editions are not supported: use proto2 or proto3")

// IsDescriptor reports whether a schema is a descriptor in base64, and not the text of a .proto file.
func IsDescriptor(text string) bool {
	_, err := base64.StdEncoding.DecodeString(text)
	return err == nil
}

func read(name, text string) (f *file, err error) {
	if serialized, notBase64 := base64.StdEncoding.DecodeString(text); notBase64 == nil {
		f, err = readDescriptor(serialized)
	} else {
		f, err = readText(name, text)
	}
	if err != nil {
		return nil, err
	}
	f.descriptor.Name = &name
	if syntax := f.descriptor.GetSyntax(); syntax != "" && syntax != "proto2" && syntax != "proto3" && syntax != "editions" {
		return nil, fmt.Errorf("the syntax is %.40q: use proto2 or proto3", syntax)
	}
	return f, checkNames(f.descriptor.GetPackage(), len(f.descriptor.GetPackage()), topLevel(f.descriptor))
}

func readDescriptor(serialized []byte) (*file, error) {
	const levelsAround = 5 // the file; a field, its options, one of those and its name
	descriptor := new(descriptorpb.FileDescriptorProto)
	// Without a resolver, the options that the program happens to link would be read, too.
	options := proto.UnmarshalOptions{RecursionLimit: depthMax + levelsAround, Resolver: newScope().types()}
	if options.Unmarshal(serialized, descriptor) != nil {
		return nil, fmt.Errorf("the schema is in base64, but it is not a FileDescriptorProto with at most %d levels", depthMax)
	}
	descriptor.SourceCodeInfo = nil
	return &file{descriptor: descriptor}, nil
}

func readText(name, text string) (*file, error) {
	tree, err := parseSyntax(name, text)
	if err != nil {
		return nil, err
	}
	f := &file{syntax: tree, entries: map[*descriptorpb.DescriptorProto]bool{}}
	result, _ := parser.ResultFromAST(tree, false, reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		f.flaw = cmp.Or(f.flaw, error(err))
		return nil
	}, nil))) // the result is whole in spite of flaws
	f.descriptor = result.FileDescriptorProto()
	if tree.Syntax != nil {
		f.descriptor.Syntax = new(tree.Syntax.Syntax.AsString())
	}
	if tree.Edition != nil && f.descriptor.Edition == nil { // Compile reads those that the parser knows
		return nil, errEditions
	}
	eachMessage(topLevel(f.descriptor), func(m *descriptorpb.DescriptorProto) {
		if m.GetOptions().GetMapEntry() {
			f.entries[m] = true
		}
		for _, field := range fieldsOf(m) {
			field.JsonName = nil // one that was written is among the options
			node, plain := result.FieldNode(field).(*ast.FieldNode)
			if plain && f.flaw == nil && !node.Label.IsPresent() && field.OneofIndex == nil && isProto2(f.descriptor) {
				f.flaw = fmt.Errorf(`field %.200s needs optional, required or repeated, or the file needs syntax = "proto3"`, field.GetName())
			}
		}
	})
	return f, nil
}

func parseSyntax(name, text string) (_ *ast.FileNode, err error) {
	// Version 0.14.1 of the parser panics if a range of extensions lacks its semicolon.
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%s: syntax error: %v", name, cause)
		}
	}()
	if err := checkText(text); err != nil {
		return nil, err
	}
	tree, err := parser.Parse(name, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	return tree, checkSyntax(tree, depthMax)
}

// topLevel returns the declarations of a file as if they were those of a message.
func topLevel(f *descriptorpb.FileDescriptorProto) *descriptorpb.DescriptorProto {
	return &descriptorpb.DescriptorProto{NestedType: f.MessageType, EnumType: f.EnumType, Extension: f.Extension}
}

// eachMessage visits a message and all messages within it.
func eachMessage(m *descriptorpb.DescriptorProto, visit func(*descriptorpb.DescriptorProto)) {
	visit(m)
	for _, nested := range m.NestedType {
		eachMessage(nested, visit)
	}
}

// fieldsOf returns the fields of a message, and the extensions that are declared in it.
func fieldsOf(m *descriptorpb.DescriptorProto) []*descriptorpb.FieldDescriptorProto {
	return append(m.Field[:len(m.Field):len(m.Field)], m.Extension...)
}

func isProto2(f *descriptorpb.FileDescriptorProto) bool {
	return f.GetSyntax() == "" || f.GetSyntax() == "proto2"
}

// isNamed reports whether a field has a message or an enum as its type.
func isNamed(field *descriptorpb.FieldDescriptorProto) bool {
	kind := protoreflect.Kind(field.GetType())
	return field.Type == nil || kind == protoreflect.MessageKind || kind == protoreflect.GroupKind || kind == protoreflect.EnumKind
}

func isGroup(field *descriptorpb.FieldDescriptorProto) bool {
	return field.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP
}

func isRepeated(field *descriptorpb.FieldDescriptorProto) bool {
	return field.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED
}

func isRequired(field *descriptorpb.FieldDescriptorProto) bool {
	return field.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED
}

// inOneof is false for the oneofs that compilers make for the optional fields of proto3.
func inOneof(field *descriptorpb.FieldDescriptorProto) bool {
	return field.OneofIndex != nil && !field.GetProto3Optional()
}

// typeOf returns the type of a field as a text has it.
func typeOf(field *descriptorpb.FieldDescriptorProto) string {
	if isNamed(field) {
		return field.GetTypeName()
	}
	return protoreflect.Kind(field.GetType()).String()
}

// jsonName returns the name that a field has in JSON without the option json_name.
func jsonName(name string) string {
	words := strings.Split(name, "_")
	for i := 1; i < len(words); i++ {
		words[i] = capitalized(words[i])
	}
	return strings.Join(words, "")
}

func capitalized(word string) string {
	first := min(1, len(word))
	return strings.ToUpper(word[:first]) + word[first:]
}

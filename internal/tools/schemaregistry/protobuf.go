package schemaregistry

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// parseProtobuf parses the last of some files, which may import those before it.
//
// It uses only the parser of protocompile. The whole compiler would also interpret options, which do not change
// how data are read, and it builds its standard imports at every start of the program.
func parseProtobuf(sources []source) (*schema, error) {
	files := new(protoregistry.Files)
	var file protoreflect.FileDescriptor
	for _, one := range sources {
		var err error
		if file, err = addFile(files, cmp.Or(one.Name, "(schema)"), one.Text); err != nil {
			return nil, fmt.Errorf("it cannot be read: %w", err)
		}
	}
	types := dynamicpb.NewTypes(files)
	// Java's serializer sends a text, and does not count the messages that the compiler makes for maps. Those that
	// send a descriptor do.
	_, err := base64.StdEncoding.DecodeString(sources[len(sources)-1].Text)
	countMaps := err == nil
	return &schema{"Protobuf", func(data []byte) ([]byte, error) { return decodeProtobuf(file, countMaps, types, data) }}, nil
}

func addFile(files *protoregistry.Files, name, text string) (protoreflect.FileDescriptor, error) {
	if known := importFile(files, name, false); known != nil {
		return known, nil
	}
	parsed, err := parseFile(name, text)
	if err != nil {
		return nil, err
	}
	// A file that only defines options may be missing. If a field needs a missing file, NewFile says so.
	imports, public := parsed.Dependency, parsed.PublicDependency
	parsed.Name, parsed.Dependency, parsed.PublicDependency = &name, nil, nil
	for i, imported := range imports {
		if importFile(files, imported, true) == nil {
			continue
		}
		if slices.Contains(public, int32(i)) {
			parsed.PublicDependency = append(parsed.PublicDependency, int32(len(parsed.Dependency)))
		}
		parsed.Dependency = append(parsed.Dependency, imported)
	}
	relax(parsed)
	file, err := protodesc.NewFile(parsed, files)
	if err != nil {
		return nil, err
	}
	return file, files.RegisterFile(file)
}

// importFile returns a file that was added before, or adds a standard file. It returns nil if there is none.
func importFile(files *protoregistry.Files, name string, withBuiltIn bool) protoreflect.FileDescriptor {
	if file, err := files.FindFileByPath(name); err == nil {
		return file
	}
	if file, err := protoregistry.GlobalFiles.FindFileByPath(name); err == nil && strings.HasPrefix(name, "google/protobuf/") {
		_ = files.RegisterFile(file) // after a conflict of names, the file that imports it fails
		return file
	}
	if text, found := builtIn(name); found && withBuiltIn {
		file, _ := addFile(files, name, text) // likewise
		return file
	}
	return nil
}

// parseFile reads the text of a .proto file, or a FileDescriptorProto in base64, which some registries return as
// the clients have sent it.
func parseFile(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	if serialized, err := base64.StdEncoding.DecodeString(text); err == nil {
		parsed := new(descriptorpb.FileDescriptorProto)
		return parsed, proto.Unmarshal(serialized, parsed)
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	result, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	return result.FileDescriptorProto(), nil
}

func decodeProtobuf(file protoreflect.FileDescriptor, countMaps bool, types *dynamicpb.Types, data []byte) (_ []byte, err error) {
	// Version 1.36.12 of the library panics if an entry of a map repeats its key with another wire type. Within
	// an Any, that happens only while the JSON is written.
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("they are malformed: %v", cause)
		}
	}()
	indexes, rest, err := cutIndexes(data)
	var descriptor protoreflect.MessageDescriptor
	if err == nil {
		if descriptor = cmp.Or(messageAt(file, indexes, countMaps), messageAt(file, indexes, true)); descriptor == nil {
			err = fmt.Errorf("it has no message with the indexes %v", indexes)
		}
	}
	if err != nil {
		// The serializer of KafkaJS writes the first message without indexes. That is a guess, so every field must fit.
		if first := messageAt(file, []int{0}, false); first != nil && len(data) > 0 {
			if message, misfit := unmarshal(first, types, data); misfit == nil && len(message.GetUnknown()) == 0 {
				return protoWriter{types}.message(nil, message), nil
			}
		}
		return nil, err
	}
	message, err := unmarshal(descriptor, types, rest)
	if err != nil {
		return nil, err
	}
	return protoWriter{types}.message(nil, message), nil
}

func unmarshal(descriptor protoreflect.MessageDescriptor, types *dynamicpb.Types, data []byte) (*dynamicpb.Message, error) {
	const depthMax = 100 // as in Java
	message := dynamicpb.NewMessage(descriptor)
	return message, proto.UnmarshalOptions{Resolver: types, RecursionLimit: depthMax, AllowPartial: true}.Unmarshal(data, message)
}

func cutIndexes(data []byte) (indexes []int, rest []byte, err error) {
	const indexesMax = 100
	next := func() int {
		value, size := binary.Varint(data)
		if size <= 0 || value < 0 || value > 1<<20 {
			err = errors.New("they do not begin with message indexes")
			return 0
		}
		data = data[size:]
		return int(value)
	}
	for range min(next(), indexesMax) {
		indexes = append(indexes, next())
	}
	if indexes == nil {
		indexes = []int{0}
	}
	return indexes, data, err
}

// messageAt follows indexes through nested messages. It returns nil if they lead to none.
func messageAt(file protoreflect.FileDescriptor, indexes []int, countMaps bool) (found protoreflect.MessageDescriptor) {
	messages := file.Messages()
	for _, index := range indexes {
		found = nil
		for i := 0; i < messages.Len() && found == nil; i++ {
			if message := messages.Get(i); countMaps || !message.IsMapEntry() {
				if index--; index < 0 {
					found = message
				}
			}
		}
		if found == nil {
			return nil
		}
		messages = found.Messages()
	}
	return found
}

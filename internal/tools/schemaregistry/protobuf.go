package schemaregistry

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"understudy/internal/schemas/format"
	"understudy/internal/schemas/protobuf"
)

// parseProtobuf parses the last of some files, which may import those before it.
func parseProtobuf(sources []source) (*schema, error) {
	last := len(sources) - 1
	var references []format.Source
	for _, one := range sources[:last] {
		references = append(references, format.Source{Name: one.Name, Text: one.Text})
	}
	file, types, err := protobuf.Compile(sources[last].Text, references)
	if err != nil {
		return nil, fmt.Errorf("it cannot be read: %w", err)
	}
	// Java's serializer sends a text, and does not count the messages that the compiler makes for maps. Those that
	// send a descriptor do.
	countMaps := protobuf.IsDescriptor(sources[last].Text)
	return &schema{"Protobuf", func(data []byte) ([]byte, error) { return decodeProtobuf(file, countMaps, types, data) }}, nil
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

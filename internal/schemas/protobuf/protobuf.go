// Package protobuf reads Protobuf schemas, for the schema registry and for tools that decode records.
//
// A schema is the text of a .proto file, or a FileDescriptorProto in base64. Its imports come from its references and
// from the built-in files, never from a disk or a network. The package prints texts in the layout of Confluent's
// registry, so that each registry finds what the other one has stored.
//
// It uses only the parser of protocompile. The whole compiler refuses files that registries have accepted, and it
// builds its standard imports at every start of the program.
package protobuf

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"understudy/internal/schemas/format"
)

// Schema is a format.Schema.
type Schema struct {
	text, normalized, serialized string

	// identity is the hash of what Equivalent compares. plainIdentity is that without custom options,
	// and only a descriptor has it.
	identity, plainIdentity [sha256.Size]byte
	fromDescriptor          bool

	packageName string
	declared    []*message // by the schema itself, and not by its imports
}

// Parse is a format.Parser. With strict, it refuses a schema by which data cannot be decoded. It never refuses an
// unknown option or a missing import that no field needs, because Confluent's registry accepts both.
func Parse(text string, references []format.Source, strict bool) (format.Schema, error) {
	const printsMax = 3 // of a descriptor, of its text, and of the text that stays
	s := &Schema{text: text, fromDescriptor: IsDescriptor(text)}
	// All else follows from the text that is stored, so it is the same after a restart.
	for i := range printsMax {
		imports, root, printed, err := reprint(s.text, references, strict)
		if err == nil && printed == s.text {
			if err = s.derive(imports, root, bytesMax(strict)); err == nil {
				return s, nil
			}
		} else if err != nil && i > 0 {
			err = fmt.Errorf("as it would be stored: %w", err)
		}
		if err != nil {
			return nil, err
		}
		s.text = printed
	}
	return nil, errors.New("the schema has no text that could be stored")
}

// reprint reads and checks a schema, and prints it with the names that it has.
func reprint(text string, references []format.Source, strict bool) (imports *scope, root *file, printed string, err error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil, "", errors.New("the schema is empty")
	}
	if len(text) > bytesMax(strict) {
		return nil, nil, "", errTooLong(bytesMax(strict))
	}
	if imports, root, err = load(text, references); err != nil {
		return nil, nil, "", err
	}
	if root.descriptor.GetSyntax() == "editions" {
		return nil, nil, "", errEditions
	}
	written := proto.CloneOf(root.descriptor)
	if root.syntax == nil {
		dropOptions(root.descriptor)
	}
	imports.add(root)
	if err := cmp.Or(root.flaw, root.err); strict && err != nil {
		return nil, nil, "", err
	}
	printed, err = printFile(written, style{bytesMax: bytesMax(strict), syntax: root.syntax, types: imports.types()})
	return imports, root, printed, err
}

// derive fills in all but the text.
func (s *Schema) derive(imports *scope, root *file, bytesMax int) error {
	s.packageName, s.declared = root.descriptor.GetPackage(), root.messages
	resolved := root.descriptor
	imports.interpret(root)
	for _, m := range root.messages {
		// Java's serializer does not count the entries of maps when it numbers the messages of a text. Python's
		// deserializer counts all in the descriptor. Both agree if the entries come last.
		slices.SortStableFunc(m.descriptor.NestedType, func(a, b *descriptorpb.DescriptorProto) int {
			return compareBools(root.entries[a], root.entries[b])
		})
	}
	identity, err := printFile(resolved, style{bytesMax: totalBytesMax, sorted: true, keepsOrder: true})
	if s.fromDescriptor && err == nil {
		var plain string
		plain, err = printFile(resolved, style{bytesMax: totalBytesMax, sorted: true, keepsOrder: true, plain: true})
		s.plainIdentity = sha256.Sum256([]byte(plain))
	}
	normalized, normalizedErr := printFile(resolved, style{bytesMax: bytesMax, sorted: true})
	if err := cmp.Or(normalizedErr, err, checkText(normalized)); err != nil {
		return fmt.Errorf("in its normal form: %w", err)
	}
	resolved.Name = new("default") // as in Confluent's registry
	serialized, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(resolved)
	if base64.StdEncoding.EncodedLen(len(serialized)) > bytesMax {
		return fmt.Errorf("as a descriptor: %w", errTooLong(bytesMax))
	}
	s.identity = sha256.Sum256([]byte(identity))
	s.normalized, s.serialized = normalized, base64.StdEncoding.EncodeToString(serialized)
	return err
}

// Text has no comments. It keeps the names of types as they were written.
func (s *Schema) Text() string { return s.text }

// Normalized has full names, and sorted imports, options, fields, symbols and reservations.
func (s *Schema) Normalized() string { return s.normalized }

// Serialized returns the schema as a FileDescriptorProto in base64.
func (s *Schema) Serialized() string { return s.serialized }

// Equivalent holds for the texts and descriptors that clients make of the same file. The order of messages counts,
// because records name their message by its index.
func (s *Schema) Equivalent(other format.Schema) bool {
	stored, ok := other.(*Schema)
	// Confluent's registry drops the custom options of a descriptor. Its clients must still find what it has stored.
	return ok && (s.identity == stored.identity || s.fromDescriptor && s.plainIdentity == stored.identity)
}

// Compile returns what decodes the data of a schema: its file, and the types of that file and its imports. They have
// no defaults and no aliases. [SymbolName] gives the names of their enums' values.
func Compile(text string, references []format.Source) (protoreflect.FileDescriptor, *dynamicpb.Types, error) {
	imports, root, err := load(text, references)
	if err != nil {
		return nil, nil, err
	}
	imports.add(root)
	return root.built, imports.types(), root.err
}

// load reads a schema, and returns it with a scope that has its references.
func load(text string, references []format.Source) (*scope, *file, error) {
	total := len(text)
	for _, reference := range references {
		total += len(reference.Text)
	}
	if total > totalBytesMax {
		return nil, nil, fmt.Errorf("with its references: %w", errTooLong(totalBytesMax))
	}
	root, err := read("(schema)", text)
	if err != nil {
		return nil, nil, err
	}
	imports := newScope()
	for _, reference := range references {
		if imports.files[reference.Name] != nil || standardFile(reference.Name) != nil {
			continue
		}
		referred, err := read(reference.Name, reference.Text)
		if err != nil {
			return nil, nil, fmt.Errorf("reference %.200q: %w", reference.Name, err)
		}
		referred.syntax = nil // it is not printed, and its tree is a hundred times as large as its text
		imports.add(referred)
	}
	return imports, root, nil
}

// compareBools sorts false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// relaxed returns a copy of a file that protodesc takes if Java's library does, which registries use. The data read the same.
func relaxed(f *file) *descriptorpb.FileDescriptorProto {
	copied := proto.CloneOf(f.descriptor)
	copied.Service, copied.Dependency, copied.PublicDependency, copied.WeakDependency = nil, nil, nil, nil
	for _, needed := range f.needs {
		copied.Dependency = append(copied.Dependency, needed.descriptor.GetName())
	}
	relaxScope(topLevel(copied))
	return copied
}

// dropOptions makes protodesc take a descriptor if it takes the same file as a text, whose options it does not see.
func dropOptions(f *descriptorpb.FileDescriptorProto) {
	f.Options = nil
	eachMessage(topLevel(f), func(m *descriptorpb.DescriptorProto) {
		m.Options = nil
		for _, field := range fieldsOf(m) {
			field.Options = nil
		}
	})
}

func relaxScope(scope *descriptorpb.DescriptorProto) {
	scope.ReservedName, scope.ReservedRange = nil, nil
	taken := map[string]bool{}
	for _, field := range fieldsOf(scope) {
		field.DefaultValue, taken[field.GetName()] = nil, true
	}
	for _, nested := range scope.NestedType {
		taken[nested.GetName()] = true
		relaxScope(nested)
	}
	for _, enum := range scope.EnumType {
		taken[enum.GetName()] = true
	}
	for _, enum := range scope.EnumType {
		relaxEnum(enum, taken)
	}
}

// relaxEnum drops aliases, begins with the number 0, and renames the symbols that are not unique in their scope.
func relaxEnum(enum *descriptorpb.EnumDescriptorProto, taken map[string]bool) {
	fold := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	symbols := enum.Value
	enum.Options, enum.ReservedName, enum.ReservedRange, enum.Value = nil, nil, nil, nil
	numbers, similar := map[int32]bool{}, map[string]bool{}
	for _, symbol := range append(symbols, &descriptorpb.EnumValueDescriptorProto{Name: new(enum.GetName() + "_0"), Number: new(int32(0))}) {
		name, number := symbol.GetName(), symbol.GetNumber()
		if numbers[number] {
			continue
		}
		short := strings.TrimPrefix(fold(name), fold(enum.GetName()))
		if taken[name] || similar[short] {
			symbol.Name = new(name + symbolSuffix(enum.GetName(), number))
		}
		numbers[number], taken[name], similar[short] = true, true, true
		if number == 0 {
			enum.Value = slices.Insert(enum.Value, 0, symbol)
		} else {
			enum.Value = append(enum.Value, symbol)
		}
	}
}

// symbolSuffix makes a symbol unique.
func symbolSuffix(enum string, number int32) string {
	return fmt.Sprintf("__%s_%d", enum, uint32(number))
}

// SymbolName returns the name that the schema gives to a value of an enum from [Compile].
func SymbolName(symbol protoreflect.EnumValueDescriptor) string {
	return strings.TrimSuffix(string(symbol.Name()), symbolSuffix(string(symbol.Parent().Name()), int32(symbol.Number())))
}

package schemaregistry

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// relax changes a file so that protodesc takes what Java's library takes, which registries use. The data read the same.
func relax(file *descriptorpb.FileDescriptorProto) {
	file.Service = nil
	relaxScope(&descriptorpb.DescriptorProto{NestedType: file.MessageType, EnumType: file.EnumType, Extension: file.Extension})
}

func relaxScope(scope *descriptorpb.DescriptorProto) {
	scope.ReservedName, scope.ReservedRange = nil, nil
	taken := map[string]bool{}
	for _, field := range slices.Concat(scope.Field, scope.Extension) {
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

// symbolSuffix makes a symbol unique. The JSON has the symbol without it.
func symbolSuffix(enum string, number int32) string {
	return fmt.Sprintf("__%s_%d", enum, uint32(number))
}

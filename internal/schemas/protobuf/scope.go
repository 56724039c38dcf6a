package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A scope has the files of one schema, and finds what their names mean. As in Confluent's registry, a file can use
// the types of all references and of all built-in files, even if it does not import them.
type scope struct {
	files map[string]*file
	top   *symbol
	built *protoregistry.Files
}

// A symbol is a part of a package's name, a message, an enum or an extension.
type symbol struct {
	name    string // in full, with a leading dot
	parent  *symbol
	members map[string]*symbol

	file        *file // nil for a package
	message     *message
	isExtension bool
}

func newScope() *scope {
	return &scope{files: map[string]*file{}, top: &symbol{}, built: new(protoregistry.Files)}
}

func (s *scope) types() *dynamicpb.Types { return dynamicpb.NewTypes(s.built) }

// add declares the types of a file, gives those of its fields their full names, and builds the file.
func (s *scope) add(f *file) {
	for _, path := range f.descriptor.Dependency {
		s.addBuiltIn(path)
	}
	s.files[f.descriptor.GetName()] = f
	home := s.top.enter(f.descriptor.GetPackage())
	home.declare(f, topLevel(f.descriptor))
	s.resolve(f, home, topLevel(f.descriptor))
	f.flaw = cmp.Or(f.flaw, checkExtensions(f.descriptor))
	for _, service := range f.descriptor.Service {
		for _, method := range service.Method {
			s.qualify(f, home, method.InputType)
			s.qualify(f, home, method.OutputType)
		}
	}
	if f.built == nil { // a standard file is built already
		if s.importNeeds(f); f.err == nil {
			f.built, f.err = protodesc.NewFile(relaxed(f), s.built)
		}
	}
	if f.err == nil {
		f.err = s.built.RegisterFile(f.built)
	}
}

func (s *scope) addBuiltIn(path string) {
	if s.files[path] == nil {
		if f := builtIn(path); f != nil {
			s.add(f)
		}
	}
}

// enter returns the symbol of a package.
func (y *symbol) enter(packageName string) *symbol {
	for part := range strings.FieldsFuncSeq(packageName, func(r rune) bool { return r == '.' }) {
		if y.members[part] == nil {
			y.addMember(part, nil)
		}
		y = y.members[part]
	}
	return y
}

func (y *symbol) addMember(name string, f *file) *symbol {
	if y.members == nil {
		y.members = map[string]*symbol{}
	}
	y.members[name] = &symbol{name: y.name + "." + name, parent: y, file: f}
	return y.members[name]
}

// declare adds what is declared within m. It hides the symbols of earlier files that have the same names.
func (y *symbol) declare(f *file, m *descriptorpb.DescriptorProto) {
	for _, extension := range m.Extension {
		y.addMember(extension.GetName(), f).isExtension = true
	}
	for _, enum := range m.EnumType {
		y.addMember(enum.GetName(), f)
	}
	for _, nested := range m.NestedType {
		member := y.addMember(nested.GetName(), f)
		member.message = &message{name: member.name[1:], descriptor: nested, isEntry: isEntry(nested)}
		f.messages = append(f.messages, member.message)
		member.declare(f, nested)
	}
}

// find returns the type or the extension that a name means within y, or nil. The innermost one wins.
func (y *symbol) find(name string, extension bool) *symbol {
	name, absolute := strings.CutPrefix(name, ".")
	for ; y != nil; y = y.parent {
		if absolute && y.parent != nil {
			continue
		}
		found := y
		for part := range strings.SplitSeq(name, ".") {
			if found = found.members[part]; found == nil {
				break
			}
		}
		if found != nil && found.file != nil && found.isExtension == extension {
			return found
		}
	}
	return nil
}

// qualify replaces the name of a type with its full name. It returns nil if there is no such type.
func (s *scope) qualify(f *file, within *symbol, name *string) *symbol {
	if name == nil {
		return nil
	}
	found := within.find(*name, false)
	if found == nil {
		s.addBuiltIn(builtInPaths()[strings.TrimPrefix(*name, ".")])
		if found = within.find(*name, false); found == nil {
			return nil
		}
	}
	if *name != found.name { // the descriptors of the standard files are shared
		*name = found.name
	}
	if found.file != f && !slices.Contains(f.needs, found.file) {
		f.needs = append(f.needs, found.file)
		if found.file.err != nil && f.err == nil {
			f.err = fmt.Errorf("import %.200q: %w", found.file.descriptor.GetName(), found.file.err)
		}
	}
	return found
}

// resolve qualifies the types of the fields within m, and gives each field to the message that it belongs to.
func (s *scope) resolve(f *file, within *symbol, m *descriptorpb.DescriptorProto) {
	need := func(name *string, user *descriptorpb.FieldDescriptorProto) *symbol {
		found := s.qualify(f, within, name)
		if found == nil {
			if f.err == nil {
				f.err = fmt.Errorf("field %.200s: the type %.200q is in neither the schema nor its references",
					user.GetName(), *cmp.Or(name, new("")))
			}
			return &symbol{}
		}
		return found
	}
	for i, descriptor := range fieldsOf(m) {
		one := &field{FieldDescriptorProto: descriptor, proto2: isProto2(f.descriptor)}
		if isNamed(descriptor) {
			found := need(descriptor.TypeName, descriptor)
			one.message, one.unknown = found.message, found.file == nil
			if entry := found.message; entry != nil && entry.isEntry && f.flaw == nil {
				if entry.isUsed {
					f.flaw = fmt.Errorf("%s is the entry of a map, but two fields have it as their type", entry.name)
				}
				entry.isUsed = true
			}
			if descriptor.Type == nil && found.message != nil {
				descriptor.Type = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()
			} else if descriptor.Type == nil && !one.unknown {
				descriptor.Type = descriptorpb.FieldDescriptorProto_TYPE_ENUM.Enum()
			}
		}
		owner := within.message
		if i >= len(m.Field) {
			owner = need(descriptor.Extendee, descriptor).message
		}
		if owner != nil {
			owner.fields = append(owner.fields, one)
		}
	}
	for _, nested := range m.NestedType {
		// A built-in file can have taken the name in the meantime. The file then fails to register.
		if member := within.members[nested.GetName()]; member != nil {
			s.resolve(f, member, nested)
		}
	}
}

// checkExtensions refuses two extensions of a message that have the same number. protodesc checks only fields.
func checkExtensions(f *descriptorpb.FileDescriptorProto) (err error) {
	type place struct {
		extendee string
		number   int32
	}
	taken := map[place]bool{}
	eachMessage(topLevel(f), func(m *descriptorpb.DescriptorProto) {
		for _, extension := range m.Extension {
			at := place{extension.GetExtendee(), extension.GetNumber()}
			if taken[at] && err == nil {
				err = fmt.Errorf("%.200s has two extensions with the number %d", at.extendee, at.number)
			}
			taken[at] = true
		}
	})
	return err
}

// importNeeds adds the imports that a file lacks, because the compilers of clients insist on them.
func (s *scope) importNeeds(f *file) {
	visible := map[*file]bool{}
	var see func(path string)
	see = func(path string) {
		if imported := s.files[path]; imported != nil && !visible[imported] {
			visible[imported] = true
			_, public := importsOf(imported.descriptor)
			for _, path := range public {
				see(path)
			}
		}
	}
	for _, path := range f.descriptor.Dependency {
		see(path)
	}
	for _, needed := range f.needs {
		if !visible[needed] {
			f.descriptor.Dependency = append(f.descriptor.Dependency, needed.descriptor.GetName())
		}
	}
}

// importsOf returns the paths that a file imports, each one once. A weak import counts as a plain one.
func importsOf(f *descriptorpb.FileDescriptorProto) (plain, public []string) {
	seen := map[string]bool{}
	for _, i := range f.PublicDependency {
		if i >= 0 && int(i) < len(f.Dependency) && !seen[f.Dependency[i]] {
			seen[f.Dependency[i]], public = true, append(public, f.Dependency[i])
		}
	}
	for _, path := range f.Dependency {
		if !seen[path] {
			seen[path], plain = true, append(plain, path)
		}
	}
	return plain, public
}

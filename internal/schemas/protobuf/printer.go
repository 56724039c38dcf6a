package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A style says which text of a file is printed.
type style struct {
	bytesMax int

	// These are for a file as it was written.
	syntax *ast.FileNode    // nil for a descriptor
	types  *dynamicpb.Types // for the custom options of a descriptor

	// These are for a file with full names and interpreted options.
	sorted     bool
	keepsOrder bool // of fields and symbols, and the indexes of messages
	plain      bool // without custom options
}

// A printer writes lines, blocks and options. After an error it writes nothing more.
type printer struct {
	style
	proto2 bool

	out    []byte
	depth  int
	spaced bool // the next line begins a section
	err    error
}

func (p *printer) fail(err error) { p.err = cmp.Or(p.err, err) }

func (p *printer) line(text string) {
	if p.err != nil {
		return
	}
	if p.spaced {
		// The empty line before a section is indented as its block is. Before the first one, it ends the block's head.
		if len(p.out) > 0 && p.out[len(p.out)-1] == '\n' {
			p.indent(p.depth - 1)
		}
		p.out, p.spaced = append(p.out, '\n'), false
	}
	p.indent(p.depth)
	if p.out = append(append(p.out, text...), '\n'); len(p.out) > p.bytesMax {
		p.fail(errTooLong(p.bytesMax))
	}
}

func (p *printer) indent(depth int) {
	for range depth {
		p.out = append(p.out, "  "...)
	}
}

// section puts an empty line before the next line of this block, if there is one.
func (p *printer) section() { p.spaced = true }

// block prints head, which ends with a brace, the lines of body, and tail.
func (p *printer) block(head, tail string, body func()) {
	p.line(head)
	p.continueBlock(tail, body)
}

// continueBlock follows the line with a block's head. If body has no lines, tail stays on that one.
func (p *printer) continueBlock(tail string, body func()) {
	if p.err != nil {
		return
	}
	p.out = p.out[:len(p.out)-1]
	start := len(p.out)
	p.depth++
	p.section()
	body()
	p.depth, p.spaced = p.depth-1, false
	if len(p.out) == start {
		p.out = append(p.out, tail+"\n"...)
	} else {
		p.line(tail)
	}
}

// name returns a name, after it has checked that a descriptor has not put anything else there.
func (p *printer) name(name string) string {
	if !isName(name) {
		p.fail(errName(name))
	}
	return name
}

func isName(name string) bool { return protoreflect.FullName(strings.TrimPrefix(name, ".")).IsValid() }

func errName(name string) error { return fmt.Errorf("%.200q is not a valid name", name) }

// optionsOf returns the options of a set, and more, in the order of the style.
func (p *printer) optionsOf(set optionSet, more ...option) []option {
	options, err := optionsOf(set, p.types)
	p.fail(err)
	options = append(options, more...)
	if p.plain {
		options = slices.DeleteFunc(options, func(o option) bool { return o.isCustom })
	}
	if p.sorted {
		sortOptions(options)
	}
	return options
}

// sortOptions also replaces each list of one item with that item. It keeps the order of longer lists.
func sortOptions(options []option) {
	for i, o := range options {
		if o.isList && len(o.members) == 1 {
			options[i], options[i].name = o.members[0], o.name
		}
		sortOptions(options[i].members)
	}
	slices.SortStableFunc(options, func(a, b option) int {
		return cmp.Compare(strings.Trim(a.name, "()[]"), strings.Trim(b.name, "()[]"))
	})
}

// statements prints options that each have a statement of their own.
func (p *printer) statements(options []option) {
	for _, o := range options {
		p.value("option "+o.name+" = ", o, ";")
	}
}

// bracketed prints head, the options in brackets, and tail.
func (p *printer) bracketed(head string, options []option, tail string) {
	switch len(options) {
	case 0:
		p.line(head + tail)
	case 1:
		p.value(head+" ["+options[0].name+" = ", options[0], "]"+tail)
	default:
		p.members(head+" [", options, " = ", "]"+tail)
	}
}

func (p *printer) value(head string, o option, tail string) {
	switch {
	case o.scalar != "":
		p.line(head + o.scalar + tail)
	case o.isList:
		p.members(head+"[", o.members, "", "]"+tail)
	default:
		p.members(head+"{", o.members, ": ", "}"+tail)
	}
}

func (p *printer) members(head string, members []option, separator, tail string) {
	p.line(head)
	p.depth++
	for i, member := range members {
		comma := ","
		if i == len(members)-1 {
			comma = ""
		}
		p.value(member.name+separator, member, comma)
	}
	p.depth--
	p.line(tail)
}

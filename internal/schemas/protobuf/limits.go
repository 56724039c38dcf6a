package protobuf

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/types/descriptorpb"
)

// These limits keep the time and the memory for a schema proportional to its size.
const (
	textBytesMax  = 1 << 20 // of a schema that is being registered, in each of its forms
	totalBytesMax = 8 << 20 // of any schema together with its references
	nameBytesMax  = 512     // of any name; that of a type includes its package and the messages around it
	depthMax      = 31      // of messages, maps and the values of options together; protoc allows as many messages
	valuesMax     = 5000    // colons and opening braces in the value of one option
	repeatsMax    = 10      // of ranges that share options, and of fields with one name: both cost quadratic time
)

func bytesMax(strict bool) int {
	if strict {
		return textBytesMax
	}
	return totalBytesMax
}

func errTooLong(bytesMax int) error {
	return fmt.Errorf("the schema has more than %d MiB", bytesMax>>20)
}

func errLongName(name string) error {
	return fmt.Errorf("the full name of %.40q has more than %d bytes", name, nameBytesMax)
}

var errTooDeep = fmt.Errorf("messages and options are nested more than %d levels deep", depthMax)

// checkText runs before the parser, which needs kilobytes for each open brace and for each field in an option's value.
func checkText(text string) error {
	depth, optionDepth, values := 0, 0, 0 // optionDepth is 0 outside of an option's value
	var previous byte
	for ; text != ""; text = text[1:] {
		if text = skipProse(text); text == "" {
			break
		}
		switch c := text[0]; c {
		case '{', '<':
			if depth++; previous == '=' && optionDepth == 0 {
				optionDepth, values = depth, 0
			}
			values++
		case ':':
			values++
		case '}', '>':
			if depth == optionDepth {
				optionDepth = 0
			}
			depth = max(0, depth-1)
		}
		if previous = text[0]; depth > 2*depthMax+1 { // oneofs and extensions have braces, but are no levels
			return errTooDeep
		}
		if optionDepth > 0 && values > valuesMax {
			return fmt.Errorf("the value of an option has more than %d fields and messages", valuesMax)
		}
	}
	return nil
}

// skipProse returns the rest of a text after the spaces, comments and strings at its beginning.
func skipProse(text string) string {
	for {
		switch text = strings.TrimLeft(text, " \t\n\r\f\v"); {
		case strings.HasPrefix(text, "//"):
			_, text, _ = strings.Cut(text, "\n")
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[len("/*"):], "*/")
		case strings.HasPrefix(text, `"`) || strings.HasPrefix(text, "'"):
			end := 1
			for ; end < len(text) && text[end] != text[0]; end++ {
				if text[end] == '\\' {
					end++
				}
			}
			text = text[min(end+1, len(text)):]
		default:
			return text
		}
	}
}

// checkSyntax runs before a descriptor is made of a text. It counts the levels alike in all spellings of an option.
func checkSyntax(node ast.Node, levelsLeft int) error {
	switch node := node.(type) {
	case *ast.MessageNode, *ast.GroupNode, *ast.MapFieldNode, *ast.MessageLiteralNode:
		levelsLeft--
	case *ast.OptionNode:
		levelsLeft -= len(node.Name.Parts) - 1
	case *ast.ExtensionRangeNode:
		if node.Options != nil && len(node.Ranges) > repeatsMax {
			return fmt.Errorf("more than %d ranges of extensions share their options", repeatsMax)
		}
	case ast.IdentValueNode:
		if name := string(node.AsIdentifier()); len(name) > nameBytesMax+len(".") {
			return errLongName(name)
		}
	}
	if levelsLeft < 0 {
		return errTooDeep
	}
	parent, ok := node.(ast.CompositeNode)
	if !ok {
		return nil
	}
	fields := map[string]int{}
	for _, child := range parent.Children() {
		if field, ok := child.(*ast.FieldNode); ok {
			if fields[field.Name.Val]++; fields[field.Name.Val] > repeatsMax {
				return fmt.Errorf("the field %.200s is defined more than %d times", field.Name.Val, repeatsMax)
			}
		}
		if err := checkSyntax(child, levelsLeft); err != nil {
			return err
		}
	}
	return nil
}

// checkNames refuses the names of types that are too long, or that m has twice.
func checkNames(name string, bytes int, m *descriptorpb.DescriptorProto) error {
	if bytes > nameBytesMax {
		return errLongName(name)
	}
	seen := map[string]bool{}
	check := func(name string, inner *descriptorpb.DescriptorProto) error {
		if seen[name] {
			return fmt.Errorf("the type %.200s is defined twice", name)
		}
		seen[name] = true
		return checkNames(name, bytes+1+len(name), inner)
	}
	var err error
	for _, nested := range m.GetNestedType() {
		err = cmp.Or(err, check(nested.GetName(), nested))
	}
	for _, enum := range m.GetEnumType() {
		err = cmp.Or(err, check(enum.GetName(), nil))
	}
	return err
}

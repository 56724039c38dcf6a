// Package avro parses, prints and compares Avro's schemas as Apache's library for Java does. It reads no data.
//
// Libraries for Go refuse schemas that registries have stored, and give other verdicts than Java's.
package avro

import (
	"errors"
	"fmt"
	"sync"

	"understudy/internal/schemas/format"
	"understudy/internal/schemas/jsontree"
)

const (
	depthMax     = 1000 // of a schema's JSON, as in Java; a record within a record takes three levels
	nameBytesMax = 1000 // also with its namespace, so that a step takes little time
	// stepsMax bounds the check of a schema's defaults, and a comparison. A step is about one type, field or symbol.
	stepsMax = 2_000_000
)

// A Type is a part of a schema. Types can refer to each other in circles. Callers must not change them.
type Type struct {
	Kind     string   // the name of a primitive type; or record, enum, fixed, array, map, union
	Name     name     // of a record, an enum or a fixed
	Fields   []*Field // of a record
	Symbols  []string // of an enum
	Branches []*Type  // of a union
	Items    *Type    // of an array; the values of a map
	Size     int64    // of a fixed
	Logical  string   // the logical type, which is not checked
	Scale    int64    // of a decimal

	isError bool // a record that calls itself "error"
	aliases []name
	notes
}

// A Field is a part of a record.
type Field struct {
	Name string
	Type *Type

	order   string // empty for ascending
	aliases []string
	notes
}

// notes are what both types and fields can have.
type notes struct {
	doc        *string
	hasDefault bool // of a field or an enum
	defaultsTo any
	properties jsontree.Object // those that Avro does not define, and those of logical types
}

type name struct{ space, simple string }

// String returns the full name.
func (n name) String() string {
	if n.space == "" {
		return n.simple
	}
	return n.space + "." + n.simple
}

// Label returns what distinguishes the branches of a union: the full name, or else the kind.
func (t *Type) Label() string {
	if t.Name == (name{}) {
		return t.Kind
	}
	return t.Name.String()
}

type schema struct {
	root *Type
	// These are computed at their first use, which most stored schemas never have.
	text, normalized func() string
	whole            func() string // normalized, and with the types of the references
}

// Parse is a format.Parser. Without strict it accepts all that says how data are read: any names, defaults and orders,
// and repeated fields, symbols, branches and definitions.
func Parse(text string, references []format.Source, strict bool) (format.Schema, error) {
	s, err := parse(text, references, strict)
	if err != nil {
		return nil, err
	}
	if !strict {
		return s, nil
	}
	// Printing moves each definition to its first use. That can nest it deeper, or change what a short name means.
	again, err := parse(s.text(), references, false)
	if err != nil {
		return nil, fmt.Errorf("with each type defined at its first use, %w", err)
	}
	if again.whole() != s.whole() {
		return nil, errors.New("a type without a namespace has the name of one with a namespace, which hides it: rename one")
	}
	return s, nil
}

// ParseType returns the type of a stored schema.
func ParseType(text string, references []format.Source) (*Type, error) {
	s, err := parse(text, references, false)
	if err != nil {
		return nil, err
	}
	return s.root, nil
}

func parse(text string, references []format.Source, strict bool) (*schema, error) {
	p := &parser{named: map[name]*Type{}}
	var referred []name
	for _, reference := range references {
		t, err := p.document(reference.Text)
		if err != nil {
			return nil, fmt.Errorf("its reference %.100s: %w", reference.Name, err)
		}
		referred = append(referred, t.Name)
	}
	p.strict = strict
	root, err := p.document(text)
	if err != nil {
		return nil, err
	}
	return &schema{
		root:       root,
		text:       sync.OnceValue(func() string { return printer{}.print(root, referred) }),
		normalized: sync.OnceValue(func() string { return printer{sorted: true}.print(root, referred) }),
		whole:      sync.OnceValue(func() string { return printer{sorted: true, dotted: true}.print(root, nil) }),
	}, nil
}

func (s *schema) Text() string { return s.text() }

// Normalized also sorts aliases, properties and the keys of defaults.
func (s *schema) Normalized() string { return s.normalized() }

// Equivalent ignores the order of properties and aliases, and whether a type comes from a reference. Docs and defaults
// count, unlike in Avro's canonical form.
func (s *schema) Equivalent(other format.Schema) bool {
	o, isAvro := other.(*schema)
	return isAvro && s.whole() == o.whole()
}

func (s *schema) CannotRead(writer format.Schema) []string {
	w, isAvro := writer.(*schema)
	if !isAvro {
		return []string{"the writer's schema is not Avro"}
	}
	return cannotRead(s.root, w.root)
}

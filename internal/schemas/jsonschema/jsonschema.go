// Package jsonschema parses and compares JSON Schemas of the drafts 4, 6, 7, 2019-09 and 2020-12. It validates no
// documents, and has no code that could load a file or a URL.
//
// No standard says when two such schemas are compatible. Here a reader is compatible if there is a proof that it accepts
// each document that the writer accepts. There are two exceptions, on which users of Confluent's registry rely:
//
//   - A reader can require a property that the writer does not, if it has a default for it.
//   - An object that fits one branch of the reader's oneOf is assumed to fit no other.
package jsonschema

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"understudy/internal/schemas/format"
	"understudy/internal/schemas/jsontree"
)

const (
	depthMax    = 200     // of a schema's JSON; an object within an object takes two levels
	nodesMax    = 100_000 // subschemas and constants, with those of the references
	urlBytesMax = 2000
	digitsMax   = 400       // of a number in a keyword; also its largest exponent
	stepsMax    = 3_000_000 // of a comparison; a step is about one subschema, property or constant
)

type schema struct {
	text, normalized func() string
	references       []format.Source
	// compiled returns the first fault, too. The parts with faults are unknown nodes.
	compiled func() (*node, error)
}

// Parse is a format.Parser. Without strict it accepts any object or boolean, and a fault matters only to a comparison
// that needs the part with the fault.
func Parse(text string, references []format.Source, strict bool) (format.Schema, error) {
	tree, err := jsontree.Parse(text, depthMax)
	if err != nil {
		return nil, err
	}
	if !is[bool](tree) && !is[*jsontree.Object](tree) {
		return nil, fmt.Errorf("%s is no schema: it must be an object or a boolean", jsontree.Excerpt(tree))
	}
	s := &schema{
		text:       sync.OnceValue(func() string { return jsontree.Style{Number: javaNumber}.Print(tree) }),
		normalized: sync.OnceValue(func() string { return jsontree.Style{Number: javaNumber, Sorted: true}.Print(tree) }),
		references: slices.Clone(references),
	}
	s.compiled = sync.OnceValues(func() (*node, error) { return compile(tree, s.references) })
	if strict {
		if _, err := s.compiled(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *schema) Text() string { return s.text() }

// Normalized also sorts the keys of all objects.
func (s *schema) Normalized() string { return s.normalized() }

// Equivalent ignores the order of references. That of keys counts, as in Confluent's server.
func (s *schema) Equivalent(other format.Schema) bool {
	o, isJSON := other.(*schema)
	return isJSON && s.text() == o.text() && s.sameButForOrder(o)
}

func (s *schema) sameButForOrder(o *schema) bool {
	return s.normalized() == o.normalized() && len(s.references) == len(o.references) &&
		!slices.ContainsFunc(s.references, func(one format.Source) bool { return !slices.Contains(o.references, one) })
}

func (s *schema) CannotRead(writer format.Schema) []string {
	w, isJSON := writer.(*schema)
	if !isJSON {
		return []string{"the writer's schema is no JSON Schema"}
	}
	if s.sameButForOrder(w) {
		return nil
	}
	return s.cannotRead(w, false)
}

// cannotRead makes no exceptions if it is exact.
func (s *schema) cannotRead(writer *schema, exact bool) (reasons []string) {
	r, _ := s.compiled()
	w, _ := writer.compiled()
	c := newComparison(exact)
	problems := c.covers(r, []*node{w})
	if c.steps > stepsMax {
		return []string{"the schemas cannot be compared: they have too many combinations of subschemas"}
	}
	for _, p := range problems {
		reasons = append(reasons, "at $"+p.path+": "+p.text)
	}
	return reasons
}

// javaNumber prints a number as Java's BigDecimal does, which keeps all digits.
func javaNumber(number json.Number) string {
	text, negative := strings.CutPrefix(strings.ToUpper(string(number)), "-")
	mantissa, exponent, scientific := strings.Cut(text, "E")
	power, err := strconv.ParseInt(exponent, 10, 32)
	if scientific && err != nil || len(number) > digitsMax {
		return string(number)
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits, scale, sign := strings.TrimLeft(whole+fraction, "0"), len(fraction)-int(power), ""
	if digits == "" {
		digits = "0"
	} else if negative {
		sign = "-"
	}
	switch first := len(digits) - 1 - scale; { // the power of ten of the first digit
	case scale == 0:
		return sign + digits
	case scale < 0 || first < -6:
		return fmt.Sprintf("%s%sE%+d", sign, strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), first)
	case first < 0:
		return sign + "0." + strings.Repeat("0", -first-1) + digits
	default:
		return sign + digits[:first+1] + "." + digits[first+1:]
	}
}

func is[T any](value any) bool {
	_, yes := value.(T)
	return yes
}

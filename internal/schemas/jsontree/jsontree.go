// Package jsontree reads JSON with the order of its keys, and prints it as Java's Jackson does. A schema's GUID is a
// hash of its text, so each byte counts.
//
// A value is nil, a bool, a json.Number, a string, a []any or an *Object.
package jsontree

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// NumberBytesMax is Jackson's limit.
const NumberBytesMax = 1000

// An Object has a repeated key at its first position, with its last value. Its zero value is empty.
type Object struct {
	Keys   []string
	Values map[string]any
}

// Set adds a key at the end, or changes its value.
func (o *Object) Set(key string, value any) {
	if o.Values == nil {
		o.Values = map[string]any{}
	}
	if _, has := o.Values[key]; !has {
		o.Keys = append(o.Keys, key)
	}
	o.Values[key] = value
}

// Parse reads one value, with at most depthMax arrays and objects within each other.
func Parse(text string, depthMax int) (any, error) {
	r := reader{json.NewDecoder(strings.NewReader(text)), depthMax}
	r.UseNumber()
	value, err := r.value(0)
	if err != nil {
		return nil, err
	}
	if _, err := r.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("it is not JSON: more text follows the first value")
	}
	return value, nil
}

type reader struct {
	*json.Decoder
	depthMax int
}

func (r reader) next() (json.Token, error) {
	token, err := r.Token()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, fmt.Errorf("it is not JSON: %w, near byte %d", err, r.InputOffset())
	}
	return token, nil
}

func (r reader) value(depth int) (any, error) {
	token, err := r.next()
	if number, _ := token.(json.Number); len(number) > NumberBytesMax {
		return nil, fmt.Errorf("it has a number of more than %d characters", NumberBytesMax)
	}
	if _, nested := token.(json.Delim); !nested {
		return token, err
	}
	if depth == r.depthMax {
		return nil, fmt.Errorf("its JSON is nested more than %d levels deep", r.depthMax)
	}
	items := []any{} // of an object: its keys and values, in turn
	for r.More() {
		item, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if _, err := r.next(); err != nil || token == json.Delim('[') {
		return items, err
	}
	object := &Object{}
	for pair := range slices.Chunk(items, 2) {
		object.Set(pair[0].(string), pair[1])
	}
	return object, nil
}

// A Style says how to print values. There is never a space between them.
type Style struct {
	Sorted bool                     // the keys of all objects
	Number func(json.Number) string // nil keeps a number as it was written
}

// Print returns the text of a value.
func (s Style) Print(value any) string { return string(s.append(nil, value)) }

func (s Style) append(out []byte, value any) []byte {
	switch value := value.(type) {
	case nil:
		return append(out, "null"...)
	case string:
		return appendString(out, value)
	case json.Number:
		if s.Number != nil {
			return append(out, s.Number(value)...)
		}
	case []any:
		out = append(out, '[')
		for i, item := range value {
			if i > 0 {
				out = append(out, ',')
			}
			out = s.append(out, item)
		}
		return append(out, ']')
	case *Object:
		keys := value.Keys
		if s.Sorted {
			keys = slices.Sorted(slices.Values(keys))
		}
		out = append(out, '{')
		for i, key := range keys {
			if i > 0 {
				out = append(out, ',')
			}
			out = s.append(append(appendString(out, key), ':'), value.Values[key])
		}
		return append(out, '}')
	}
	return fmt.Append(out, value)
}

func appendString(out []byte, text string) []byte {
	out = append(out, '"')
	for _, r := range text {
		if r >= ' ' && r != '"' && r != '\\' {
			out = utf8.AppendRune(out, r)
		} else if i := strings.IndexRune("\"\\\b\f\n\r\t", r); i >= 0 {
			out = append(out, '\\', `"\bfnrt`[i])
		} else {
			out = fmt.Appendf(out, `\u%04X`, r)
		}
	}
	return append(out, '"')
}

// Excerpt returns the beginning of a value's text, for a message.
func Excerpt(value any) string {
	const runesMax = 100
	text := Style{}.Print(value)
	if short := fmt.Sprintf("%.*s", runesMax, text); short != text {
		return short + "…"
	}
	return text
}

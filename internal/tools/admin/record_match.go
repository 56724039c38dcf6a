package admin

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
)

// sought is a text that a person searches for. It is often copied from a page, which lays JSON out, folds white space,
// escapes invisible characters, and shows binary data as hexadecimal numbers.
type sought struct {
	exact   [][]byte // the data that a page can show as this text
	folded  [][]byte // without case and layout
	plain   []byte   // folded, in plain notation; if the text can be a part of JSON
	binary  []byte
	compact []byte   // if the text is an object or array
	number  *float64 // if the text is one
	spaced  bool     // the layout matters for whether data contain it
}

const jsonPunctuation = `{}[]:,"`

func newSought(text string) *sought {
	s := &sought{exact: [][]byte{[]byte(text)}, compact: compactJSON([]byte(text))}
	unescaped := regexp.MustCompile(`\\u[0-9a-f]{4}`).ReplaceAllStringFunc(text, func(escape string) string {
		character, _ := strconv.Unquote(`"` + escape + `"`) // "" for half of a pair
		if character == "" {
			return escape
		}
		return character
	})
	if unescaped != text {
		s.exact = append(s.exact, []byte(unescaped))
	}
	punctuated := strings.ContainsAny(text, jsonPunctuation)
	s.spaced = punctuated || strings.ContainsFunc(text, unicode.IsSpace)
	for _, one := range s.exact {
		if punctuated || strings.HasPrefix(text, "  ") { // a line of JSON, with its indentation
			one = bytes.TrimSpace(one)
		}
		s.folded = append(s.folded, s.fold(one))
	}
	if punctuated {
		s.plain = s.fold(plainNotation(bytes.TrimSpace(s.exact[0])))
	}
	if regexp.MustCompile(`^ *[[:xdigit:]]{2}( +[[:xdigit:]]{2})+ *$`).MatchString(text) {
		s.binary, _ = hex.DecodeString(strings.ReplaceAll(text, " ", "")) // the pattern has checked it
		s.exact = append(s.exact, s.binary)
	}
	if number, err := strconv.ParseFloat(text, 64); err == nil && json.Valid([]byte(text)) {
		s.number = &number
	}
	return s
}

// compactJSON returns an object or array without its layout, and nil for other data.
func compactJSON(data []byte) []byte {
	var compact bytes.Buffer
	if json.Compact(&compact, data) != nil || !bytes.ContainsAny(compact.Bytes()[:1], "{[") {
		return nil
	}
	return compact.Bytes()
}

// FoldCase returns text in a form that is the same for all its cases: Σ, σ and ς become σ, and ß becomes ss.
func FoldCase(text []byte) []byte {
	text = bytes.ToLower(text) // enough for ASCII; and folding alone would keep İ apart from i
	if slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf }) {
		return cases.Fold().Bytes(text)
	}
	return text
}

// fold returns data without case. White space becomes one space, or none next to the punctuation of JSON.
func (s *sought) fold(data []byte) []byte {
	if data = FoldCase(data); !s.spaced {
		return data
	}
	out, space, joins := make([]byte, 0, len(data)), false, false
	for _, r := range string(data) {
		if unicode.IsSpace(r) {
			space = !joins
			continue
		}
		if joins = strings.ContainsRune(jsonPunctuation, r); space && !joins {
			out = append(out, ' ')
		}
		out, space = append(out, string(r)...), false
	}
	if space {
		out = append(out, ' ')
	}
	return out
}

// is reports whether the text shows all of these data.
func (s *sought) is(data []byte) bool {
	for _, one := range s.exact {
		if bytes.Equal(data, one) {
			return true
		}
	}
	return s.compact != nil && bytes.Equal(compactJSON(data), s.compact)
}

// isIn reports whether data contain the text, also if JSON has escaped some of its characters.
func (s *sought) isIn(data []byte) bool {
	found := s.isInText(data) || s.binary != nil && bytes.Contains(data, s.binary) || s.isAmongNumbers(data) || s.isInPlainNotation(data)
	if found || bytes.IndexByte(data, '\\') < 0 {
		return found
	}
	tokens := json.NewDecoder(bytes.NewReader(data))
	tokens.UseNumber() // otherwise a number beyond float64 ends the search
	for token, err := tokens.Token(); err == nil; token, err = tokens.Token() {
		if text, ok := token.(string); ok && s.isInText([]byte(text)) {
			return true
		}
	}
	return false
}

// isInPlainNotation finds several tokens of JSON, such as a field with its value, however the data write them.
func (s *sought) isInPlainNotation(data []byte) bool {
	canDiffer := bytes.IndexByte(data, '\\') >= 0 || bytes.Contains(s.plain, []byte(numberEnd))
	return len(s.plain) > 0 && canDiffer && bytes.Contains(s.fold(plainNotation(data)), s.plain)
}

// numberEnd follows each number in plain notation, so that 1.0 does not match the beginning of 17.
const numberEnd = "\x00"

var (
	jsonEscapes = regexp.MustCompile(`(\\u[[:xdigit:]]{4}|\\["\\/bfnrt])+`) // several, because of surrogate pairs
	jsonNumber  = regexp.MustCompile(`(^|"\s*:|[,\[])\s*-?\d+(\.\d+)?([eE][-+]?\d+)?`)
)

// plainNotation returns JSON, or a part of it, without escapes and with one notation for each number.
func plainNotation(data []byte) []byte {
	data = jsonEscapes.ReplaceAllFunc(data, func(escapes []byte) []byte {
		var text string
		_ = json.Unmarshal([]byte(`"`+string(escapes)+`"`), &text) // the pattern has checked them
		return []byte(text)
	})
	return jsonNumber.ReplaceAllFunc(data, func(match []byte) []byte {
		start := bytes.IndexAny(match, "-0123456789")
		number := match[start:]
		if value, err := strconv.ParseFloat(string(number), 64); err == nil && bytes.ContainsAny(number, ".eE") {
			number, _ = json.Marshal(value) // it is finite
		}
		return slices.Concat(match[:start], number, []byte(numberEnd))
	})
}

// isAmongNumbers reports whether JSON has the number in another notation, such as Java's 1.25E7 for 12500000. It does
// not compare two integers: as floats, large ones would equal their neighbours.
func (s *sought) isAmongNumbers(data []byte) bool {
	if s.number == nil {
		return false
	}
	isFloat := func(number []byte) bool { return bytes.ContainsAny(number, ".eE") }
	for word := range bytes.FieldsFuncSeq(data, func(r rune) bool { return r <= ' ' || strings.ContainsRune("{}[]:,", r) }) {
		if strings.IndexByte("-0123456789", word[0]) >= 0 && (isFloat(word) || isFloat(s.exact[0])) {
			if number, err := strconv.ParseFloat(string(word), 64); err == nil && number == *s.number {
				return true
			}
		}
	}
	return false
}

func (s *sought) isInText(data []byte) bool {
	folded := s.fold(data)
	for _, one := range s.folded {
		if bytes.Contains(folded, one) {
			return true
		}
	}
	return s.spaced && bytes.Contains(data, s.exact[0]) // a space at its end may be next to punctuation
}

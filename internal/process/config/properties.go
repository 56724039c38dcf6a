package config

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// ParseProperties reads a properties file as java.util.Properties.load does: in ISO 8859-1, without
// expansion, and the last of equal keys wins. A byte order mark that an editor has put before UTF-8
// is skipped; Java would read it as a part of the first key.
func ParseProperties(data []byte) (map[string]string, error) {
	data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return nil, errors.New("the file is in UTF-16 (it begins with a byte order mark); save it as UTF-8")
	}
	text := make([]byte, 0, len(data))
	for _, b := range data {
		text = utf8.AppendRune(text, rune(b))
	}
	return parseProperties(text)
}

// parseProperties reads properties in UTF-8.
func parseProperties(text []byte) (map[string]string, error) {
	values := map[string]string{}
	lines := propertyLines{data: text, number: 1}
	for {
		line, number, ok := lines.next()
		if !ok {
			return values, nil
		}
		key, value := splitProperty(line)
		name, err := unescape(key)
		if err == nil {
			values[name], err = unescape(value)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
}

// ParsePropertyValue reads a value as it stands after the = in a properties file: with escapes, and lines
// that end with a backslash. Java would take a line after one without a backslash for another
// property; here it belongs to the value.
func ParsePropertyValue(text string) (string, error) {
	var value []byte
	lines := propertyLines{data: []byte(text)}
	for len(lines.data) > 0 {
		line := bytes.TrimLeft(lines.natural(), " \t\f")
		if endsInBackslash(line) {
			value = append(value, line[:len(line)-1]...)
			continue
		}
		value = append(value, line...)
		if len(lines.data) > 0 {
			value = append(value, '\n')
		}
	}
	return unescape(value)
}

// propertyLines returns the logical lines of a properties file: without comments, empty lines,
// leading white space, and the backslashes with which lines continue.
type propertyLines struct {
	data   []byte // what is not read yet
	number int    // of its first line
}

// next returns a logical line and the number of the line on which it begins.
func (l *propertyLines) next() (line []byte, number int, ok bool) {
	for len(l.data) > 0 {
		if len(line) == 0 {
			number = l.number
		}
		text := bytes.TrimLeft(l.natural(), " \t\f")
		if len(line) == 0 && (len(text) == 0 || text[0] == '#' || text[0] == '!') {
			continue
		}
		if endsInBackslash(text) {
			line = append(line, text[:len(text)-1]...)
			continue
		}
		return append(line, text...), number, true
	}
	return line, number, len(line) > 0
}

// natural returns the text up to the next end of a line: CR, LF or both.
func (l *propertyLines) natural() []byte {
	l.number++
	end := bytes.IndexAny(l.data, "\r\n")
	if end < 0 {
		text := l.data
		l.data = nil
		return text
	}
	text, rest := l.data[:end], l.data[end+1:]
	if l.data[end] == '\r' && len(rest) > 0 && rest[0] == '\n' {
		rest = rest[1:]
	}
	l.data = rest
	return text
}

func endsInBackslash(text []byte) bool {
	backslashes := len(text) - len(bytes.TrimRight(text, `\`))
	return backslashes%2 == 1
}

// splitProperty divides a logical line at the first white space, = or : that is not escaped. White
// space around that one separator belongs to neither part.
func splitProperty(line []byte) (key, value []byte) {
	end := 0
	for end < len(line) && !bytes.ContainsRune([]byte("=: \t\f"), rune(line[end])) {
		if line[end] == '\\' {
			end++
		}
		end++
	}
	end = min(end, len(line))
	value = bytes.TrimLeft(line[end:], " \t\f")
	if len(value) > 0 && (value[0] == '=' || value[0] == ':') {
		value = bytes.TrimLeft(value[1:], " \t\f")
	}
	return line[:end], value
}

// unescape replaces escapes. Two \u escapes can make one character.
func unescape(text []byte) (string, error) {
	plain := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' || i+1 == len(text) {
			plain = append(plain, text[i])
			continue
		}
		i++
		switch text[i] {
		case 'u':
			unit, err := codeUnit(text[i-1:])
			if err != nil {
				return "", err
			}
			i += 4
			if second, err := codeUnit(text[i+1:]); err == nil && utf16.DecodeRune(unit, second) != utf8.RuneError {
				unit = utf16.DecodeRune(unit, second)
				i += 6
			}
			plain = utf8.AppendRune(plain, unit)
		case 't':
			plain = append(plain, '\t')
		case 'n':
			plain = append(plain, '\n')
		case 'r':
			plain = append(plain, '\r')
		case 'f':
			plain = append(plain, '\f')
		default:
			plain = append(plain, text[i])
		}
	}
	return string(plain), nil
}

// codeUnit reads \uXXXX at the beginning of a text.
func codeUnit(text []byte) (rune, error) {
	if len(text) >= 6 && text[0] == '\\' && text[1] == 'u' {
		if unit, err := strconv.ParseUint(string(text[2:6]), 16, 16); err == nil {
			return rune(unit), nil
		}
	}
	return 0, errors.New(`\u needs four hexadecimal digits; write \\ for a backslash`)
}

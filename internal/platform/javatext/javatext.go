// Package javatext decodes text as Java does. Names in access control lists and znodes must be the
// same as in Apache's servers.
package javatext

import (
	"strings"
	"unicode/utf8"
)

// Decode is new String(encoded, UTF_8) of Java: each ill-formed sequence becomes U+FFFD.
func Decode(encoded []byte) string {
	if utf8.Valid(encoded) {
		return string(encoded)
	}
	var out strings.Builder
	for len(encoded) > 0 {
		r, size := utf8.DecodeRune(encoded)
		if r == utf8.RuneError && size == 1 {
			size = illFormed(encoded)
		}
		out.WriteRune(r)
		encoded = encoded[size:]
	}
	return out.String()
}

// illFormed returns how many bytes at the beginning become one U+FFFD: those that could begin a
// character, or an encoded surrogate.
func illFormed(encoded []byte) int {
	lead := encoded[0]
	continues := func(at int, least, most byte) bool {
		return at < len(encoded) && encoded[at] >= least && encoded[at] <= most
	}
	least, most, length := byte(0x80), byte(0xbf), 1
	switch {
	case lead&0xf0 == 0xe0:
		length = 3
	case lead >= 0xf0 && lead <= 0xf4:
		length = 4
	}
	switch lead {
	case 0xe0:
		least = 0xa0
	case 0xf0:
		least = 0x90
	case 0xf4:
		most = 0x8f
	}
	size := 1
	for size < length && continues(size, least, most) {
		size, least, most = size+1, 0x80, 0xbf
	}
	return size
}

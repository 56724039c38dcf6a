package javatext

import "testing"

// The right results are those of new String(bytes, UTF_8) in Java 17; interop/names compares more.
func TestDecode(t *testing.T) {
	for encoded, want := range map[string]string{
		"plain": "plain", "🎵é": "🎵é", "team\xff": "team\ufffd", "\xff\xfe": "\ufffd\ufffd", "\xc3(": "\ufffd(",
		"\xe2\x82": "\ufffd", "\xe2\x82x": "\ufffdx", "\xe0\x80\x80": "\ufffd\ufffd\ufffd", "\xed\xa0\x80": "\ufffd",
		"\xf0\x9f\x8e": "\ufffd", "\xf0\x80": "\ufffd\ufffd", "\xf4\x90\x80\x80": "\ufffd\ufffd\ufffd\ufffd", "\xc0\xaf": "\ufffd\ufffd",
	} {
		if got := Decode([]byte(encoded)); got != want {
			t.Errorf("%q becomes %q, want %q", encoded, got, want)
		}
	}
}

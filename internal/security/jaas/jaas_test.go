package jaas

import (
	"strings"
	"testing"
)

// TestPasswords has ways to write a password, and what Kafka and Java make of them. TestLikeJava
// compares random texts.
func TestPasswords(t *testing.T) {
	for _, test := range []struct{ written, kafka, file string }{
		{`"secret"`, "secret", "secret"},
		{`'secret'`, "secret", "error"},
		{`secret`, "secret", "secret"},
		{`se-cr.et_1`, "se-cr.et_1", "se-cr.et_1"},
		{`s3cr3t!`, "error", "error"},
		{`123`, "error", "error"},
		{`"it's"`, "it's", "it's"},
		{`'a"b'`, `a"b`, "error"},
		{`"a\"b\\c\/"`, `a"b\c/`, `a"b\c/`},
		{`"\101\t\n"`, "A\t\n", "A\t\n"},
		{`"a;b=c{d}//e/*f"`, "a;b=c{d}//e/*f", "a;b=c{d}//e/*f"},
		{`""`, "", ""},
		{`"größe€"`, "größe€", "größe€"},
		{`"${user.home}x"`, "${user.home}x", "error"},
		{`"a/${/}/${{b}}"`, "a/${/}/${{b}}", "a///${{b}}"},
		{`/* of alice */ "secret"`, "secret", "secret"},
	} {
		module := "\n// a comment\n a.b.PlainLoginModule required /* and */ username=\"x\" password = " + test.written + " ;"
		result := func(modules []Module, err error) string {
			if err == nil && len(modules) == 1 {
				err = modules[0].Unresolved
			}
			if err != nil {
				if strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "123") {
					t.Errorf("the error quotes the text: %v", err)
				}
				return "error"
			}
			if len(modules) != 1 || modules[0].Name() != "PlainLoginModule" || modules[0].Options["username"] != "x" {
				t.Errorf("%+v", modules)
				return ""
			}
			return modules[0].Options["password"]
		}
		if got := result(Parse(module)); got != test.kafka {
			t.Errorf("%s is %q, want %q", test.written, got, test.kafka)
		}
		sections, err := ParseFile("A { x required; };\nlistener.KafkaServer {" + module + "\n};")
		if got := result(sections["listener.KafkaServer"], err); got != test.file {
			t.Errorf("%s in a file is %q, want %q", test.written, got, test.file)
		}
	}
}

func TestCausesAreNamed(t *testing.T) {
	const login = "a.PlainLoginModule required\nusername="
	for text, want := range map[string]string{
		"# users\nS { " + login + "\"a\"; };":        "line 1: # begins no comment in a JAAS file; write //",
		"S { " + login + "\u201cadmin\u201d; };":     `line 2: the value of username has typographic quotes; write "`,
		"S { " + login + "\u00e2\u0080\u009ca\"; };": `line 2: the value of username has typographic quotes; write "`,
	} {
		if _, err := ParseFile(text); err == nil || err.Error() != want {
			t.Errorf("%q\n got  %v\n want %s", text, err, want)
		}
	}
	if sections, err := ParseFile("\ufeffS { " + login + "\"a\"; };"); err != nil || sections["S"] == nil {
		t.Errorf("with a byte order mark: %v, %v", sections, err)
	}
}

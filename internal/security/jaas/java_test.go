package jaas_test

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/security/jaas"
)

// TestLikeJava compares Parse and ParseFile with Kafka and Java on random texts.
func TestLikeJava(t *testing.T) {
	longtest.Require(t)
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	var texts, encoded []string
	for range 5_000 {
		text := randomText(random)
		texts = append(texts, text)
		encoded = append(encoded, base64.StdEncoding.EncodeToString([]byte(text)))
	}
	dir := t.TempDir()
	input := filepath.Join(dir, "texts")
	must.NoError(t, os.WriteFile(input, []byte(strings.Join(encoded, "\n")), 0o600))
	source, err := filepath.Abs(filepath.Join("testdata", "PrintLogins.java"))
	must.NoError(t, err)
	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka39, source))
	command := foreign.Java(t.Context(), t, foreign.Kafka39, "org.apache.kafka.common.security.PrintLogins", input, filepath.Join(dir, "file"))
	command.Stderr = os.Stderr
	output, err := command.Output()
	must.NoError(t, err)
	lines := strings.Split(string(output), "\n")
	if len(lines) != 2*len(texts)+1 {
		t.Fatalf("Java prints %d lines for %d texts", len(lines), len(texts))
	}
	valid := 0
	for i, text := range texts {
		modules, err := jaas.Parse(text)
		if ours := show(modules, err); ours != lines[2*i] {
			t.Errorf("sasl.jaas.config=%q\n%s, and Kafka reads\n%s", text, ours, lines[2*i])
		}
		sections, err := jaas.ParseFile(text)
		for _, m := range slices.Concat(slices.Collect(maps.Values(sections))...) {
			if m.Unresolved != nil { // Java has no such property either, and refuses the whole file
				err = m.Unresolved
			}
		}
		if ours := show(sections["S"], err); ours != lines[2*i+1] {
			t.Errorf("the file %q\n%s, and Java reads\n%s", text, ours, lines[2*i+1])
		}
		if !strings.Contains("error none", lines[2*i]) || !strings.Contains("error none", lines[2*i+1]) {
			valid++
		}
		if t.Failed() {
			break
		}
	}
	t.Logf("%d of %d texts are valid", valid, len(texts))
}

// show prints modules like PrintLogins.java.
func show(modules []jaas.Module, err error) string {
	if err != nil {
		return "error"
	}
	if modules == nil {
		return "none"
	}
	encode := func(text string) string { return hex.EncodeToString([]byte(text)) }
	var text strings.Builder
	for _, m := range modules {
		text.WriteString(encode(m.Class) + " ")
		for _, key := range slices.Sorted(maps.Keys(m.Options)) {
			fmt.Fprintf(&text, "%s=%s ", encode(key), encode(m.Options[key]))
		}
		text.WriteString(";")
	}
	return text.String()
}

var (
	fragments = []string{
		"a", "Z", "9", "0", "é", "€", " ", "\t", "\n", "\r\n", `\`, `\\`, `\"`, `\'`, `\n`, `\101`, `\777`, `\8`, `"`, "'", "/", "//", "/*", "*/", "#",
		"=", ";", "{", "}", "$", "${/}", "${{x}}", "${", "-", "_", ".", "-1", "1.5", "@", "\u00a0", "\u0085", ",", ":", "*",
	}
	spaces = []string{" ", " ", " ", "\n", "", "/* a\n * b */", "// c\n", "\t", "/d\n"}
)

// randomText returns a text that is nearly valid.
func randomText(random *rand.Rand) string {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	noise := func() string {
		var text strings.Builder
		for range random.IntN(5) {
			text.WriteString(pick(fragments...))
		}
		return text.String()
	}
	space := func() string { return pick(spaces...) }
	var text strings.Builder
	section := random.IntN(2) == 0
	if section {
		text.WriteString(space() + pick("S", `"S"`, "x.S") + space() + "{")
	}
	for range 1 + random.IntN(2) {
		text.WriteString(space() + pick("a.b.C", "D$E", `"q"`, "n-m_o") + " " + pick("required", "OPTIONAL", "sufficient", "requisite", `"required"`))
		for range random.IntN(4) {
			quote := pick(`"`, `"`, `"`, "'", "")
			text.WriteString(" " + pick("username", "user_a", "x.y", `"k"`, "u-v") + space() + "=" + space() + quote + pick("v", "") + noise() + quote)
		}
		text.WriteString(space() + pick(";", ";", ";", ";", "", ";;"))
	}
	if section {
		text.WriteString("}" + space() + pick(";", ";", ";", ""))
	}
	return text.String() + space()
}

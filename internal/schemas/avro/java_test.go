package avro

import (
	"os"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/must"
)

var javaAvro = foreign.Set{Name: "avro", Jars: []string{"org.apache.avro:avro:1.12.2", "org.slf4j:slf4j-nop:2.0.17"}}

// TestAgreesWithJava compares printed texts, refusals and verdicts with those of Apache's library.
func TestAgreesWithJava(t *testing.T) {
	t.Setenv("CLASSPATH", foreign.CompileJava(t, javaAvro, "testdata/Judge.java"))
	var questions, answers []string
	ask := func(answer string, words ...string) {
		questions, answers = append(questions, strings.Join(words, "\t")), append(answers, answer)
	}
	print := func(texts ...string) *schema {
		s, err := Parse(texts[len(texts)-1], sources(texts[:len(texts)-1]...), true)
		if err != nil {
			ask("refused: "+err.Error(), append([]string{"print"}, texts...)...)
			return nil
		}
		ask(s.Text(), append([]string{"print"}, texts...)...)
		return s.(*schema)
	}
	for _, c := range printed {
		print(c[:len(c)-1]...)
	}
	for _, c := range refused {
		print(c.text)
	}
	random := newRandom(t)
	for range 1500 {
		a, b := related(random)
		reader, writer := print(a), print(b)
		if reader == nil || writer == nil || a == b {
			continue
		}
		ask(verdict(reader, writer), "compare", a, b)
		ask(verdict(writer, reader), "compare", b, a)
		if reader.root.Name != (name{}) {
			print(a, `{"type":"array","items":"`+reader.root.Label()+`"}`)
		}
	}

	judge := foreign.Java(t.Context(), t, javaAvro, "Judge")
	judge.Stdin, judge.Stderr = strings.NewReader(strings.Join(questions, "\n")), os.Stderr
	output, err := judge.Output()
	must.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(string(output)), "\n")
	if len(lines) != len(questions) {
		t.Fatalf("%d answers to %d questions", len(lines), len(questions))
	}
	counts, differences := map[string]int{}, 0
	for i, java := range lines {
		kind, _, _ := strings.Cut(java, ":")
		if kind != "refused" && !strings.HasSuffix(kind, "COMPATIBLE") {
			kind = "printed"
		}
		if counts[kind]++; java != answers[i] && !(kind == "refused" && strings.HasPrefix(answers[i], kind)) {
			if differences++; differences <= 10 {
				t.Errorf("%s\nJava: %s\nours: %s", questions[i], java, answers[i])
			}
		}
	}
	t.Logf("%v, with %d differences", counts, differences)
	for _, kind := range []string{"printed", "refused", "COMPATIBLE", "INCOMPATIBLE"} {
		if counts[kind] < 200 {
			t.Errorf("only %d answers are %s", counts[kind], kind)
		}
	}
}

func verdict(reader, writer *schema) string {
	if len(reader.CannotRead(writer)) > 0 {
		return "INCOMPATIBLE"
	}
	return "COMPATIBLE"
}

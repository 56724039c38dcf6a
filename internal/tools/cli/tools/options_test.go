package tools

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	options := []option{
		{"topic", textValue, "", ""}, {"topics-with-overrides", noValue, "", ""}, {"list", noValue, "", ""}, {"state", maybeValue, "", ""},
		{"partitions", numberValue, "", ""}, {"zookeeper", textValue, "", "use --bootstrap-server"},
	}
	for line, want := range map[string]string{
		"--list --topic a --topic=b":  "list= topic=a topic=b",
		"-topic a":                    "topic=a",
		"--part 3":                    "partitions=3",
		"--state --list":              "state= list=",
		"--state Stable":              "state=Stable",
		"--topic --list":              "topic=--list",
		"--partitions x":              "Cannot parse argument 'x' of option partitions",
		"--partitions":                "Option partitions requires an argument",
		"--top a":                     "top is not a recognized option", // two options begin like this
		"--nope":                      "nope is not a recognized option",
		"--topic a b":                 "b belongs to no option",
		"--zookeeper localhost --nop": "understudy does not support the option --zookeeper: use --bootstrap-server",
	} {
		parsed, err := parse(options, false, strings.Fields(line))
		var got string
		if err != nil {
			got = err.Error()
		} else {
			var texts []string
			for _, g := range parsed.given {
				texts = append(texts, g.name+"="+g.value)
			}
			got = strings.Join(texts, " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// TestUnsupportedOptions checks that each option that is not supported says what to use instead, and
// that each other option has a text for --help.
func TestUnsupportedOptions(t *testing.T) {
	for _, tool := range All() {
		for _, option := range tool.options {
			if (option.about == "") == (option.instead == "") {
				t.Errorf("%s --%s: give a text for --help, or say what to use instead", tool.Name, option.name)
			}
		}
		var out, errors bytes.Buffer
		if status := tool.Run(t.Context(), []string{"--help"}, Terminal{In: strings.NewReader(""), Out: &out, Err: &errors}); status != 1 || errors.Len() == 0 {
			t.Errorf("%s --help: exit status %d and %q", tool.Name, status, errors.String())
		}
	}
}

func TestJavaDouble(t *testing.T) {
	for value, want := range map[float64]string{0: "0.0", 500000: "500000.0", 12.5: "12.5", 1e7: "1.0E7", 12345678.5: "1.23456785E7", 0.0001: "1.0E-4"} {
		if got := javaDouble(value); got != want {
			t.Errorf("%v: got %s, want %s", value, got, want)
		}
	}
}

// TestHashOrder compares with the order in which Java's HashMap returns these keys.
func TestHashOrder(t *testing.T) {
	names := []string{"cleanup.policy", "min.insync.replicas", "retention.ms"}
	hashOrder(names, 64, hashText)
	if want := []string{"min.insync.replicas", "cleanup.policy", "retention.ms"}; !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
}

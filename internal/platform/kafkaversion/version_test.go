package kafkaversion

import "testing"

func TestParse(t *testing.T) {
	for text, want := range map[string]Version{"2.8": 208, "2.8.1": 208, " 3.3-IV3 ": 303, "0.10.2-IV0": 10, "0.11.0.3": 11, "3": 0, "": 0, "2.x": 0} {
		if got := Parse(text); got != want {
			t.Errorf("%q is %d, want %d", text, got, want)
		}
	}
}

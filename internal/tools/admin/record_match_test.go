package admin

import "testing"

func TestSearchIgnoresCase(t *testing.T) {
	for _, pair := range [][2]string{{"ΟΔΟΣ", "οδος"}, {"STRASSE", "Straße"}, {"µs", "ΜS"}, {"ﬁle", "FILE"}, {"İzmir", "izmir"}, {"Σ a", "ς  A"}} {
		if !newSought(pair[0]).isIn([]byte(pair[1])) || !newSought(pair[1]).isIn([]byte(pair[0])) {
			t.Errorf("%q do not match", pair)
		}
	}
	if newSought("ä").isIn([]byte("a")) {
		t.Error("another letter matches")
	}
}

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

func TestSearchFindsNumbersInAnyNotation(t *testing.T) {
	const data = `{"a":1.25E7, "b":[1e+21,-300], "c":9007199254740993, "d":"7e2"}`
	for text, want := range map[string]bool{
		"12500000": true, "1.25e+07": true, "1000000000000000000000": true, "-300.00": true,
		"12500001": false, "9007199254740992": false, "700": false,
	} {
		if newSought(text).isIn([]byte(data)) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}

func TestSearchFindsAFieldWithItsValue(t *testing.T) {
	const data = `{"amount": 1.25E7, "name":"M\u00FCller","url":"a\/b","gr\u00f6\u00dfe":[17,2.50],"face":"\"\ud83d\ude00\"","id":9007199254740993}`
	for text, want := range map[string]bool{
		`"name": "Müller"`: true, `name":"müller`: true, `"url":"a/b"`: true, `"face": "\"😀\""`: true, `"größe": [17.0, 2.5]`: true,
		`"amount": 12500000`: true, `  "amount": 1.25e+07,`: true, `12500000, "name": "Müller"`: true,
		`"url": "Müller"`: false, `"amount": 1250000`: false, `"größe": [1.0`: false, `"id": 9007199254740992`: false,
	} {
		if newSought(text).isIn([]byte(data)) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}

package admin

import (
	"slices"
	"testing"
)

func TestAGroupOfTwoCoordinatorsIsListedOnce(t *testing.T) {
	a, b := ListedGroup{Name: "a"}, ListedGroup{Name: "b"}
	if got := distinctGroups([]ListedGroup{b, a, b}); !slices.Equal(got, []ListedGroup{a, b}) {
		t.Error(got)
	}
}

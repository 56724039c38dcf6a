package engine

import (
	"testing"
	"time"
)

func TestReading(t *testing.T) {
	before, after := Reading(time.Unix(5000, 0), time.Second), Reading(time.Unix(2000, 0), 3*time.Second)
	if after.Sub(before) != 2*time.Second || before.Unix() != 5000 || after.Unix() != 2000 {
		t.Errorf("the readings are %v and %v", before, after)
	}
}

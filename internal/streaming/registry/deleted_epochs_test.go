package registry

import (
	"fmt"
	"testing"
)

func TestDeletedEpochsKeepTheLatestTopics(t *testing.T) {
	var d DeletedEpochs
	for i := range deletedEpochsMax + 1 {
		d.Note(fmt.Sprint(i), 5000)
	}
	if d.Note("1", 4000) || d.Note("without a gap", 7) {
		t.Error("a superfluous epoch was noted")
	}
	if d = DecodeDeletedEpochs(d.Writes()[1].Data); d.Next("0") != 0 || d.Next("1") != 5001 {
		t.Errorf("the oldest topics continue at %d and %d", d.Next("0"), d.Next("1"))
	}
}

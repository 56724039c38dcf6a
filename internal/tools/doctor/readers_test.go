package doctor

import (
	"strings"
	"testing"
	"time"

	"understudy/internal/tools/admin"
)

func TestADecidedTransactionWaitsForItsMarkers(t *testing.T) {
	now := time.Unix(1000, 0)
	for decided, want := range map[bool]string{false: "Let its producer commit it", true: "restart its coordinator, broker 3"} {
		open := admin.OpenTransaction{Topic: "t", ID: "tx", Began: now.Add(-time.Minute), Decided: decided, Coordinator: 3}
		found := CheckTransactions(&admin.ClusterState{}, []admin.OpenTransaction{open}, now, 0)
		if len(found) != 1 || !strings.Contains(found[0].Remedy, want) {
			t.Errorf("decided %v: %+v", decided, found)
		}
	}
}

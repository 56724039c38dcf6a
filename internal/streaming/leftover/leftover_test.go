package leftover

import (
	"testing"

	"understudy/internal/streaming/cluster"
)

func TestLeftoversNeedProof(t *testing.T) {
	for name, c := range map[string]struct {
		committed, shared cluster.Offset // of a log from 10 to 20
		want              bool
	}{
		"the leader has all":                    {20, 25, true},
		"it lacks only what may be uncommitted": {15, 18, true},
		"it lacks committed records":            {15, 14, false},
		"it has none, and none is known":        {10, 10, false},
		"it does not know the epoch":            {10, cluster.NoOffset, false},
	} {
		if holdsAll(10, c.committed, 20, c.shared, false) != c.want {
			t.Error(name)
		}
		if holdsAll(10, c.committed, 20, c.shared, true) != (c.shared >= 20) {
			t.Error("after a gap:", name)
		}
	}
}

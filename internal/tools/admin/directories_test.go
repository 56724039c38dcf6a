package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestABrokerIsCordonedWithAllItsDirectories(t *testing.T) {
	for cordons, want := range map[string]bool{"": false, "*": true, "/disk b/, /a": true, "/disk b": false, "/a,/removed,/gone": false} {
		s := &ClusterState{Brokers: []int32{1}, Settings: map[int32]map[string]kadm.Config{
			1: {"log.dirs": {Value: new("/a,/disk b")}, CordonedLogDirs: {Value: &cordons}},
		}}
		if got := len(s.Cordoned()) > 0; got != want {
			t.Errorf("%q: %t", cordons, got)
		}
	}
}

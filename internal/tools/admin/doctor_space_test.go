package admin

import (
	"strings"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestCheckSpace(t *testing.T) {
	for _, test := range []struct {
		space    cluster.DiskSpace
		verdict  journal.Verdict
		severity Severity
		want     string // "": no finding
	}{
		{cluster.DiskSpace{}, nil, Note, ""},
		{cluster.DiskSpace{SecondsLeft: new(int64(30 * secondsPerDay))}, nil, Note, ""},
		{cluster.DiskSpace{SecondsLeft: new(int64(3 * secondsPerDay))}, nil, Note, "will be full in 3 days"},
		{cluster.DiskSpace{SecondsLeft: new(int64(600))}, nil, Warning, "will be full in 10 minutes"},
		{cluster.DiskSpace{Full: true}, nil, Critical, "broker 1 with /data is full"},
		{cluster.DiskSpace{Full: true}, journal.Verdict{{Broker: 1, Full: true}}, Critical, ""},
	} {
		found := checkSpace([]dirSpace{{1, "/data", test.space}}, test.verdict)
		if (len(found) == 0) != (test.want == "") || len(found) > 0 && (found[0].Severity != test.severity || !strings.Contains(found[0].Problem, test.want)) {
			t.Errorf("%+v, want %q", found, test.want)
		}
	}
}

package compaction

import (
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
)

// A batch had the values a, b and c, and the tombstone t.
func TestMergeKeepsAllTombstonesAndCommonValues(t *testing.T) {
	builder := record.NewBuilder(record.DefaultOptions())
	for _, key := range []string{"a", "b", "c"} {
		builder.Append(1, []byte(key), []byte("v"))
	}
	builder.Append(1, []byte("t"), nil)
	whole, err := builder.Build()
	must.NoError(t, err)
	for _, test := range []struct {
		versions, want string
		removed        bool
	}{{"abct abct", "abct", false}, {"abc bt", "bt", false}, {"abt bct", "bt", false}, {"abct", "t", true}, {"ab", "", true}} {
		var versions []record.Batch
		for keys := range strings.FieldsSeq(test.versions) {
			version, err := whole.Clean(inflatedMax, func(r record.Record) bool { return strings.Contains(keys, string(r.Key)) }, record.NoHorizon)
			must.NoError(t, err)
			versions = append(versions, version)
		}
		merged, err := Merge(versions, test.removed)
		must.NoError(t, err)
		got := ""
		if merged != nil {
			for r, err := range merged.Records(inflatedMax) {
				must.NoError(t, err)
				got += string(r.Key)
			}
		}
		if got != test.want {
			t.Errorf("%+v: %s", test, got)
		}
	}
}

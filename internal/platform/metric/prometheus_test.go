package metric

import (
	"strings"
	"testing"
	"time"
)

func TestWritePrometheus(t *testing.T) {
	var times Distribution
	times.Add(3, 2*time.Millisecond)
	var out strings.Builder
	err := WritePrometheus(&out, []Metric{
		{Name: "b_total", Kind: Counter, Value: 3},
		{Name: "a", Value: 0.25, Labels: []Label{{"topic", `x"y\z`}, {"partition", "1"}}},
		{Name: "a", Value: 2, Labels: []Label{{"topic", "x\xffy\nz"}}},
		{Name: "b_total", Kind: Counter, Value: 1e15, Labels: []Label{{"topic", "x"}}},
		{Name: "c", Kind: Summary, Times: &times, Labels: []Label{{"request", "Fetch"}}},
		{Name: "understudy_leaderless_ms", Value: 7},
	}, []string{"0.50"})
	want := `# TYPE a gauge
a{topic="x\"y\\z",partition="1"} 0.25
a{topic="x�y\nz"} 2
# TYPE b_total counter
b_total 3
b_total{topic="x"} 1e+15
# TYPE c summary
c{request="Fetch",quantile="0.50"} 2
c_sum{request="Fetch"} 6
c_count{request="Fetch"} 3
# HELP understudy_leaderless_ms Milliseconds for which partitions had no leader.
# TYPE understudy_leaderless_ms gauge
understudy_leaderless_ms 7
`
	if err != nil || out.String() != want {
		t.Errorf("%v, got\n%s\nwant\n%s", err, &out, want)
	}
}

package console

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/tools/admin"
)

func TestFlow(t *testing.T) {
	f, now := &flow{}, time.Unix(0, 0)
	sample := func(end, committed int64) {
		now = now.Add(2 * time.Second)
		offsets := kadm.OffsetResponses{"plays": {0: {Offset: kadm.Offset{Topic: "plays", At: committed}}}}
		f = f.next(admin.Ranges{End: admin.LogOffsets{"plays": {end}, "idle": {7}}}, kadm.FetchOffsetsResponses{"critics": {Fetched: offsets}}, now)
	}
	sample(100, 90)
	sample(120, 94)
	sample(-1, 94) // no leader
	if group := f.groups["critics"]; group.Known || !slices.Equal(group.Lags, series{10, 26}) {
		t.Errorf("the group: %+v", group)
	}
	sample(120, 0) // the offsets are reset
	if got := fmt.Sprint(f.topic("plays"), f.topic("idle")); got != "{[10 0 0] [0.8 0.8 0.8] 6s} {[0 0 0] [0 0 0] 6s}" {
		t.Errorf("the topics: %s", got)
	}
	for range samplesMax {
		sample(120, 0)
	}
	if len(f.total.In) != samplesMax {
		t.Errorf("%d samples", len(f.total.In))
	}
}

// A group's offsets move only when it commits, which is less often than the console samples them.
func TestRateOfASteadyReader(t *testing.T) {
	const perSecond, stopsAt = 100, 300
	for _, interval := range []int64{1, 3, 5, 7, 30} {
		f := &flow{}
		for second := int64(0); second < stopsAt+70; second += 2 {
			committed := min(second, stopsAt) / interval * interval * perSecond
			offsets := kadm.OffsetResponses{"plays": {0: {Offset: kadm.Offset{Topic: "plays", At: committed}}}}
			ranges := admin.Ranges{End: admin.LogOffsets{"plays": {second * perSecond}}}
			f = f.next(ranges, kadm.FetchOffsetsResponses{"critics": {Fetched: offsets}}, time.Unix(second, 0))
			if rate := f.topic("plays").Out.last(); second > 4*interval && second <= stopsAt && (rate < 85 || rate > 115) {
				t.Fatalf("with a commit every %d s, the rate at %d s is %v", interval, second, rate)
			}
		}
		if rate := f.groups["critics"].Out.last(); rate != 0 {
			t.Errorf("with a commit every %d s, a group that has stopped has the rate %v", interval, rate)
		}
	}
}

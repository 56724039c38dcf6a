package registry

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestLeadersOfALargeClusterAreKept(t *testing.T) {
	r := withSamples(t)
	var list []journal.Leadership
	for i := range 3000 {
		list = append(list, journal.Leadership{Partition: cluster.TopicPartition{Topic: fmt.Sprint(strings.Repeat("x", 200), i)}, Leader: 1})
	}
	var pages [][]byte
	write := func(sequence int64, list []journal.Leadership) (rewritten int32) {
		leaders := journal.LeadersOf(sequence, list)
		var err error
		pages, err = r.WriteLeaders(t.Context(), nil, leaders, pages)
		must.NoError(t, err)
		read, err := r.Journal(t.Context())
		must.NoError(t, err)
		if read.Leaders.Sequence != sequence || !reflect.DeepEqual(read.Leaders.Topics, leaders.Topics) {
			t.Errorf("record %d with %d topics is read as %d with %d", sequence, len(leaders.Topics), read.Leaders.Sequence, len(read.Leaders.Topics))
		}
		stored, err := r.contents(t.Context(), pathElectLeaders, false)
		must.NoError(t, err)
		for i := range stored {
			rewritten += stored[i].Version
		}
		return rewritten
	}
	write(1, list)
	list[7].Leader = 2
	if rewritten := write(2, list); rewritten != 1 {
		t.Errorf("one new leader has rewritten %d pages", rewritten)
	}
	write(3, list[:10]) // the old pages do not count
	write(4, list[10:])
}

// Do not change the sample: clusters have stored this format.
func TestStoredPagesOfLeadersOpen(t *testing.T) {
	r := withSamples(t, [][2]string{
		{"/understudy/elections"},
		{"/understudy/elections/leaders", `{"version":1,"seq":7,"topics":null,"paged":true}`},
		{"/understudy/elections/leaders/0", `{"version":1,"seq":0,"topics":{"a":[1,2]}}`},
		{"/understudy/elections/leaders/63", `{"version":1,"seq":0,"topics":{"b":[-1]}}`},
	}...)
	read, err := r.Journal(t.Context())
	must.NoError(t, err)
	if got := fmt.Sprint(read.Leaders.Sequence, read.Leaders.Topics); got != "7 map[a:[1 2] b:[-1]]" {
		t.Errorf("got %s", got)
	}
}

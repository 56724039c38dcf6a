package layout

import (
	"fmt"
	"strings"
	"testing"

	"understudy/internal/streaming/cluster"
)

// segment returns one whose batches have one byte for each offset, and one leader epoch.
func segment(base, next cluster.Offset, epoch cluster.LeaderEpoch) Segment {
	size := int64(next - base)
	run := Run{To: size, First: base, Next: next, Epoch: epoch}
	return Segment{Base: base, Size: size, Indexed: true, Scan: Scan{Depth: Whole, Runs: []Run{run}, IntactTo: size}}
}

func sparse(s Segment) Segment {
	s.Scan.Sparse = true
	return s
}

func at(offset cluster.Offset) Checkpoint { return Checkpoint{Offset: offset, Known: true} }

// outline returns the end of a plan's log, and the steps that decide about records.
func outline(p Plan) string {
	words := []string{fmt.Sprint("end ", p.End)}
	for _, step := range p.Steps {
		name := map[Action]string{Sync: "sync", Remove: "remove", Cut: "cut", Placeholder: "placeholder", Hole: "hole"}[step.Action]
		if step.Aside {
			name += " aside"
		}
		if step.Action == Sync {
			words = append(words, name)
		} else if name != "" {
			words = append(words, fmt.Sprintf("%s %d-%d", name, step.Offsets.First, step.Offsets.Next))
		}
	}
	return strings.Join(words, ", ")
}

func TestPrecedence(t *testing.T) {
	gap := []Segment{segment(0, 8, 1), segment(10, 20, 1)}
	later := []Segment{segment(0, 5, 1), segment(5, 8, 1), gap[1]}
	cleaned := []Segment{sparse(gap[0]), gap[1]}
	for name, test := range map[string]struct {
		folder Folder
		want   string
	}{
		"a gap after the recovery point":  {Folder{Segments: gap, RecoveryPoint: at(0)}, "end 20, hole 8-10"},
		"without a recovery point":        {Folder{Segments: gap}, "end 20, sync"},
		"after an older list":             {Folder{Segments: later, Listed: []Listed{{0, 5}}}, "end 20, hole 8-10"},
		"after it, and a recovery point":  {Folder{Segments: later, Listed: []Listed{{0, 5}}, RecoveryPoint: at(5)}, "end 20, hole 8-10"},
		"before an empty last segment":    {Folder{Segments: []Segment{gap[0], {Base: 10, Indexed: true}}, RecoveryPoint: at(0)}, "end 8, remove 10-10"},
		"before an earlier leader epoch":  {Folder{Segments: []Segment{gap[0], segment(10, 20, 0)}, RecoveryPoint: at(0)}, "end 8, remove aside 10-20"},
		"below the recovery point":        {Folder{Segments: gap, RecoveryPoint: at(10)}, "end 20"},
		"below the cleaner's checkpoint":  {Folder{Segments: gap, RecoveryPoint: at(0), Cleaned: at(10)}, "end 20"},
		"after a clean stop":              {Folder{Segments: gap, RecoveryPoint: at(0), Clean: true}, "end 20, sync"},
		"after a listed segment":          {Folder{Segments: gap, RecoveryPoint: at(0), Listed: []Listed{{0, 8}}}, "end 20"},
		"after one that was longer":       {Folder{Segments: gap, Listed: []Listed{{0, 10}}}, "end 20, hole 8-10"},
		"in the place of a listed one":    {Folder{Segments: gap, Listed: []Listed{{0, 8}, {8, 2}}}, "end 20, placeholder 8-10"},
		"from another program's cleaner":  {Folder{Segments: cleaned, RecoveryPoint: at(0)}, "end 20, hole 8-10"},
		"in a follower of a cleaned log":  {Folder{Segments: cleaned, RecoveryPoint: at(0), Gaps: true}, "end 20, hole 8-10"},
		"a segment within another":        {Folder{Segments: []Segment{segment(0, 20, 1), segment(10, 15, 1)}}, "end 20, remove aside 10-15"},
		"a segment that continues":        {Folder{Segments: []Segment{segment(0, 20, 1), segment(10, 30, 1)}, Clean: true}, "end 30, sync, cut aside 10-20"},
		"a longer one of an older leader": {Folder{Segments: []Segment{segment(0, 20, 2), segment(10, 30, 1)}}, "end 20, remove aside 10-30"},
		"an undone truncation":            {Folder{Segments: []Segment{segment(0, 20, 1), segment(10, 30, 2)}, RecoveryPoint: at(5)}, "end 20, remove aside 10-30"},
		"a lower leader epoch":            {Folder{Segments: []Segment{segment(0, 10, 2), segment(10, 20, 1)}, RecoveryPoint: at(5)}, "end 10, cut aside 10-20"},
	} {
		if s := &test.folder.Segments[0]; s.Size > 10 { // a scan begins a run at the base of the next segment
			first, second := s.Scan.Runs[0], s.Scan.Runs[0]
			first.To, first.Next = 10, 10
			second.From, second.First = 10, 10
			s.Scan.Runs = []Run{first, second}
		}
		if got := outline(Decide(test.folder)); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}

func TestEvidenceSparesScans(t *testing.T) {
	segments := []Segment{{Base: 0, Size: 10, Indexed: true}, {Base: 10, Size: 10, Indexed: true}, {Base: 20, Size: 10, Indexed: true}}
	list := []Listed{{0, 10}, {10, 10}}
	for name, test := range map[string]struct {
		folder Folder
		want   []Need
	}{
		"all":            {Folder{Listed: list, RecoveryPoint: at(30), Clean: true, KnownEnd: true}, nil},
		"no hint":        {Folder{Listed: list, RecoveryPoint: at(30), Clean: true}, []Need{{20, Headers}}},
		"no mark":        {Folder{Listed: list, RecoveryPoint: at(30)}, []Need{{10, Headers}, {20, Tail}}},
		"no checkpoints": {Folder{Listed: list, Clean: true}, []Need{{10, Headers}, {20, Tail}}},
		"no list":        {Folder{RecoveryPoint: at(30), Clean: true}, []Need{{0, Headers}, {10, Headers}, {20, Headers}}},
		"nothing":        {Folder{}, []Need{{0, Tail}, {10, Tail}, {20, Tail}}},
	} {
		test.folder.Segments = segments
		if got := Decide(test.folder).Needs; fmt.Sprint(got) != fmt.Sprint(test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestAListOverrulesTheTracesOfALostBeginning(t *testing.T) {
	for firstListed, want := range map[cluster.Offset]bool{10: true, 20: false} {
		f := Folder{
			Segments: []Segment{{Base: 20, Size: 100}, {Base: 30, Size: 100}},
			Listed:   []Listed{{firstListed, 100}},
			Epochs:   []cluster.EpochStart{{Epoch: 1, Start: 10}},
		}
		if lost, found := f.LostBeginning(); found != want {
			t.Errorf("the list begins at %d: lost %v, %t", firstListed, lost, found)
		}
	}
}

package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/admin"
)

// writeSegment writes one batch for each offset from base to next.
func writeSegment(t *testing.T, folder string, base, next cluster.Offset) string {
	var data []byte
	for offset := base; offset < next; offset++ {
		options := record.DefaultOptions()
		options.BaseOffset = offset
		builder := record.NewBuilder(options)
		builder.Append(1, nil, []byte("value"))
		batch, err := builder.Build()
		must.NoError(t, err)
		data = append(data, batch...)
	}
	path := filepath.Join(folder, segmentName(base))
	must.NoError(t, os.MkdirAll(folder, 0o700))
	must.NoError(t, os.WriteFile(path, data, 0o600))
	return path
}

func diagnosed(t *testing.T, dir string) Findings {
	found, err := DiagnoseData(dir, func(int64, int64) {})
	must.NoError(t, err)
	return found
}

func TestAMovedFolderIsNotCalledLost(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for name, data := range map[string]string{"meta.properties": "", ".kafka_cleanshutdown": "", "recovery-point-offset-checkpoint": "0\n1\nt 0 3\n"} {
		must.NoError(t, os.WriteFile(filepath.Join(from, name), []byte(data), 0o600))
	}
	writeSegment(t, filepath.Join(to, "t-0"), 0, 3)
	if found := diagnosed(t, from); len(found) != 1 || found[0].Severity != Warning || !strings.Contains(found[0].Problem, "t-0 is not in this log directory") {
		t.Errorf("the old directory: %s", texts(found))
	}
	if found := diagnosed(t, to); len(found) > 0 {
		t.Errorf("the new directory: %s", texts(found))
	}
	second := writeSegment(t, filepath.Join(to, "t-0"), 1, 2)
	if got := texts(diagnosed(t, to)); !strings.Contains(got, "A start will take "+second) {
		t.Errorf("the new directory, with an overlap: %s", got)
	}
}

func TestAllThatGoesOrIsAsideIsNamed(t *testing.T) {
	dir := t.TempDir()
	var paths []string
	for partition := range 30 {
		folder := filepath.Join(dir, fmt.Sprint("t-", partition))
		kept := filepath.Join(folder, "truncated-1-5-5-6")
		writeSegment(t, folder, 0, 4)
		writeSegment(t, kept, 5, 6)
		paths = append(paths, kept, writeSegment(t, folder, 1, 2), writeSegment(t, folder, 2, 3))
	}
	var shown strings.Builder
	for _, group := range diagnosed(t, dir).Grouped() {
		shown.WriteString(group.Problem)
	}
	for _, path := range paths {
		if !strings.Contains(shown.String(), path) {
			t.Fatalf("%s is not named", path)
		}
	}
}

func TestAHandoverDoesNotExplainWhatAStartKeptAside(t *testing.T) {
	s := &admin.ClusterState{At: time.Unix(3, 0)}
	s.Topics = []admin.Topic{{Name: "t"}}
	stop := journal.Decision{From: 2, To: 1, Cause: journal.Stopped, Drained: true}
	s.Waves = []journal.Wave{{At: time.Unix(1, 0), Changes: []journal.Change{{Decision: stop, Partitions: map[string]journal.Spans{"t": {{}}}}}}}
	s.Folders = []admin.Folder{{Broker: 2, Topic: "t"}}
	const folders = 12
	for i := range folders {
		aside := cluster.Truncation{From: 5, Committed: 5, End: 7, TimeMs: 2000, DoubtfulPath: fmt.Sprint("/aside-", i)}
		s.Folders[0].Truncations = append(s.Folders[0].Truncations, aside)
	}
	got := texts(checkTruncations(s))
	if strings.Contains(got, "handover") || !strings.Contains(got, "a start could not use") || strings.Count(got, "/aside-") != folders {
		t.Error(got)
	}
}

func TestAHoleThatAStartWouldFindIsNamed(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "t-0")
	writeSegment(t, folder, 0, 2)
	writeSegment(t, folder, 4, 6)
	for path, data := range map[string][]byte{
		"../recovery-point-offset-checkpoint":   []byte("0\n1\nt 0 0\n"),
		"00000000000000000002.snapshot.deleted": nil,
		"00000000000000000004.index":            make([]byte, 4096),
		"00000000000000000004.timeindex":        make([]byte, 4092),
	} {
		must.NoError(t, os.WriteFile(filepath.Join(folder, path), data, 0o600))
	}
	if got := texts(diagnosed(t, filepath.Dir(folder))); !strings.Contains(got, "lacks the offsets 2 to 3") {
		t.Errorf("%q", got)
	}
}

func TestLinkedSegmentsAreChecked(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	folder := filepath.Join(dir, "t-0")
	writeSegment(t, folder, 3, 5)
	target, link := writeSegment(t, other, 0, 3), filepath.Join(folder, segmentName(0))
	must.NoError(t, os.Symlink(target, link))
	if found := diagnosed(t, dir); len(found) > 0 {
		t.Errorf("with the target: %s", texts(found))
	}
	if plan := previewStarts(dir)(folder).plan; slices.ContainsFunc(plan.Steps, func(s layout.Step) bool { return s.Damaged }) {
		t.Errorf("a start would find damage: %+v", plan)
	}
	must.NoError(t, os.Remove(target))
	if found := diagnosed(t, dir); len(found) == 0 || !strings.HasPrefix(found[0].Problem, link+" is a symbolic link to "+target) {
		t.Errorf("without the target: %s", texts(found))
	}
}

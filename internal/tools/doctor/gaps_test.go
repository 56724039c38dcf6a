package doctor

import (
	"archive/zip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

func TestTheListShowsASegmentThatACompactedLogLacks(t *testing.T) {
	stored, err := zip.OpenReader("../../streaming/commitlog/testdata/segment-list.zip")
	must.NoError(t, err)
	defer stored.Close()
	dir := t.TempDir()
	must.NoError(t, os.CopyFS(dir, stored))
	const segment = "00000000000000000003.log"
	folder := filepath.Join(dir, "log", "oldc-0")
	check := func() Findings {
		return checkOutlines(filepath.Dir(folder), map[string]*logOutline{folder: {sparse: true}}, nil, false, nil)
	}
	if found := check(); len(found) > 0 {
		t.Error(found)
	}
	must.NoError(t, os.Remove(filepath.Join(folder, segment)))
	if found := check(); len(found) != 1 || !strings.Contains(found[0].Problem, segment) {
		t.Error(found)
	}
}

// A second copy of the folder has left a segment that the first one includes.
func TestDoctorSaysWhatAStartKeepsAside(t *testing.T) {
	dir := t.TempDir()
	var batches []record.Batch
	for offset := range cluster.Offset(3) {
		options := record.DefaultOptions()
		options.BaseOffset = offset
		builder := record.NewBuilder(options)
		builder.Append(1, nil, []byte("value"))
		batch, err := builder.Build()
		must.NoError(t, err)
		batches = append(batches, batch)
	}
	second := filepath.Join(dir, "t-0", segmentName(1))
	must.NoError(t, os.Mkdir(filepath.Dir(second), 0o700))
	must.NoError(t, os.WriteFile(second, batches[1], 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "t-0", segmentName(0)), slices.Concat(batches...), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("version=0\nbroker.id=1\n"), 0o600))
	expect := func(want string) {
		t.Helper()
		found, err := DiagnoseData(dir, func(int64, int64) {})
		if err != nil || len(found) != 1 || !strings.Contains(found[0].Problem, want) {
			t.Errorf("%v, %v; want %q", found, err, want)
		}
	}
	expect("A start will take " + second + " out of the log, because another segment has the same offsets.")
	if files, err := os.ReadDir(filepath.Dir(second)); err != nil || len(files) != 2 {
		t.Errorf("doctor has changed the folder: %v, %v", files, err)
	}
	logs, err := commitlog.Open(commitlog.Config{Dirs: []string{dir}, BrokerID: 1, Periods: config.DefaultBroker().LogPeriods})
	must.NoError(t, err)
	aside := logs.All()[0].Truncations()
	must.NoError(t, logs.Close(true))
	if len(aside) != 1 {
		t.Fatalf("the start keeps aside %+v", aside)
	}
	expect(aside[0].Path + " has records that a start")
}

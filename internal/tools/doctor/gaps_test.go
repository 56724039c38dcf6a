package doctor

import (
	"archive/zip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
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

package main

import (
	"archive/zip"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestLastTransaction lets the operator compare the members of a stopped ensemble.
func TestLastTransaction(t *testing.T) {
	archive, err := zip.OpenReader("../../internal/process/datadir/testdata/ca83e369.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	dir := t.TempDir()
	data := filepath.Join(dir, "ensemble", "2", "data")
	if err := errors.Join(os.CopyFS(dir, archive), os.Mkdir(filepath.Join(data, "snapshot"), 0o755)); err != nil { // the archive has no empty folders
		t.Fatal(err)
	}
	if said := lastTransaction(data); !regexp.MustCompile(`0x[0-9a-f]{16}\.`).MatchString(said) {
		t.Errorf("of a member, it says %q", said)
	}
	if said := lastTransaction(t.TempDir()); said != "" {
		t.Errorf("of an empty directory, it says %q", said)
	}
}

//go:build unix

package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestTemporaryFolders(t *testing.T) {
	const (
		root     = "20 1 8:1 / / rw\n"
		replaced = root + "21 20 0:9 / /tmp rw\n22 21 0:9 /systemd-private-5f-kafka.service-Ab/tmp /tmp rw\n"
	)
	for _, c := range []struct {
		folder, mounts     string
		temporary, private bool
	}{
		{"/data/kafka", replaced, false, false},
		{"/tmpfiles", replaced, false, false},
		{"/tmp/kafka-logs", root, true, false},
		{"/var/tmp/kafka-logs", replaced, true, false},
		{"/tmp/kafka-logs", replaced, true, true},
		{"/tmp", replaced, true, true},
		{"/tmp/kafka-logs", replaced + "23 22 8:2 /logs /tmp/kafka-logs rw\n", true, false},
	} {
		if temporary, private := isTemporary(c.folder, c.mounts); temporary != c.temporary || private != c.private {
			t.Errorf("%s with\n%stemporary: %v, private: %v", c.folder, c.mounts, temporary, private)
		}
	}
}

func TestResolveFollowsLinksToNewFolders(t *testing.T) {
	target, link := resolve(t.TempDir()), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if got := resolve(link + "/new/logs"); got != target+"/new/logs" {
		t.Errorf("got %s, want a folder in %s", got, target)
	}
}

func TestUnitRemedies(t *testing.T) {
	for cause, remedy := range map[error]string{syscall.EROFS: "ReadWritePaths=", syscall.EACCES: "User="} {
		err := fmt.Errorf("log.dirs: %w", &fs.PathError{Op: "mkdir", Path: "/data", Err: cause})
		for _, socket := range []string{"", "/run/systemd/notify"} {
			t.Setenv("NOTIFY_SOCKET", socket)
			if got := withUnitRemedy(err).Error(); strings.Contains(got, remedy) != (socket != "") {
				t.Errorf("NOTIFY_SOCKET=%s: %s", socket, got)
			}
		}
	}
}

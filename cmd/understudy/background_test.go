//go:build unix

package main

import (
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
)

func TestBackgroundStartAndStop(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	t.Cleanup(func() {
		for _, data := range []string{defaultData, "other"} {
			_ = stopCluster(io.Discard, filepath.Join(sh.dir, data))
		}
	})
	const start = "understudy start --background --page=false --zookeeper 127.0.0.1:0 --kafka "
	broker := strings.TrimPrefix(regexp.MustCompile(`kafka=\S+`).FindString(sh.run(start+"127.0.0.1:0")), "kafka=")
	if t.Failed() {
		return
	}
	for _, step := range [][2]string{
		{"understudy topic create kept -c " + broker, "Created"},
		{"! " + start + "127.0.0.1:0", "in use by another understudy"},
		{"! " + start + broker + " --data other", broker},
		{"! " + start + "127.0.0.1:0 --data other --override num.partitions=many", "num.partitions"},
		{"! " + start + "127.0.0.1:0 --data other --timeout 1ns", "did not serve within"},
		{"{ " + start + "127.0.0.1:0 --data other >/dev/null; } 7>&1 | cat; understudy stop --data other; echo closed", "closed"},
		{"understudy stop --data other", "No cluster runs"},
		{start + "127.0.0.1:0 --data other --override num.partition=3 2>&1 && understudy stop --data other", "did you mean num.partitions?"},
		{"! understudy stop --data mistyped", "give the --data"},
		{"! understudy stop --data understudy-data/broker-1/log", "single broker"},
		{"understudy stop && understudy stop", "No cluster runs"},
		{"ls -a understudy-data/broker-1/log", ".kafka_cleanshutdown"},
	} {
		if got := sh.run(step[0] + " 2>&1"); !strings.Contains(got, step[1]) {
			t.Errorf("%s\ngot %q, want %q", step[0], got, step[1])
		}
	}
}

func TestBackgroundStartWithoutRoomForItsLog(t *testing.T) {
	longtest.Slow(t)
	got := newShell(t, "").run("(ulimit -f 0; ! understudy start --background --page=false --zookeeper 127.0.0.1:0 --kafka 127.0.0.1:0 2>&1) | cat")
	if !strings.Contains(got, "file too large") {
		t.Errorf("the cause is missing in %q", got)
	}
}

func TestMisreadPathsAreRefusedBeforeAnyWrite(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	const start = "understudy start --page=false --zookeeper 127.0.0.1:0 --kafka 127.0.0.1:0 "
	for line, want := range map[string]string{
		start + "--data=~/a":              "begins with ~, which only a shell replaces",
		start + "--data=~/a --background": "begins with ~, which only a shell replaces",
		start + "--tier=~/a":              "begins with ~, which only a shell replaces",
	} {
		if got := sh.run("! " + line + " 2>&1 && ls -A"); !strings.Contains(got, want) || !strings.HasSuffix(got, "\nunderstudy\n") || strings.Count(got, "\n") != 2 {
			t.Errorf("%s\ngot %q, want %q and no new file", line, got, want)
		}
	}
}

func TestDirectoryOfASingleServerIsRefusedBeforeAnyWrite(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	sh.run("mkdir -p logs ours apache/version-2 package/coordinator && touch logs/meta.properties ours/understudy-coordinator.json package/coordinator/myid")
	before := sh.run("find . | sort")
	for flags, want := range map[string]string{
		"--data logs": "single broker", "--data logs --background": "single broker", "--data logs/new": "single broker", "--tier logs": "single broker",
		"--data ours --background": "single coordinator", "--data apache": "single coordinator", "--data package": "single coordinator",
	} {
		got := sh.run("! understudy start --page=false --zookeeper 127.0.0.1:0 --kafka 127.0.0.1:0 " + flags + " 2>&1")
		if after := sh.run("find . | sort"); !strings.Contains(got, want) || after != before {
			t.Errorf("%s\ngot %q, want %q; the files:\n%s", flags, got, want, after)
		}
	}
}

func TestStartBelowAFolderWithAComma(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	got := newShell(t, "").run("mkdir a,b && cd a,b && understudy start --background --page=false --zookeeper 127.0.0.1:0 --kafka 127.0.0.1:0 " +
		"--tier c,d >&2 && understudy stop && ls .. . understudy-data/broker-1/log/meta.properties")
	if want := "understudy-data/broker-1/log/meta.properties .: c,d understudy-data ..: a,b understudy"; strings.Join(strings.Fields(got), " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

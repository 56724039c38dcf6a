package cli

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/balance"
)

// TestBalanceOverDirectories fills a second disk. The slow moves are cancelled, and then continued without their limit.
func TestBalanceOverDirectories(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	s := newStageWith(t, 1, map[string]string{"log.dirs": first + "," + second, "cordoned.log.dirs": second})
	s.topic("a", 3000, []int32{1}, []int32{1})
	s.expect("cluster balance", "Partitions to move: 0,")
	s.expect("config set broker/1 cordoned.log.dirs=", "ok$")
	saved := s.file("")
	s.await("cluster balance --dry-run --save "+saved, `TO a \d 1 1:\S+second Partitions to move: 1, to copy: 2.9 MiB ok$`)
	if text, err := os.ReadFile(saved); err != nil || !strings.Contains(string(text), `second"]}]}`) {
		t.Errorf("saved: %s, %v", text, err)
	}
	begin := func() {
		result, interrupt := s.background("cluster balance --limit 1000")
		s.await("kafka-log-dirs --describe", `"isFuture":true`)
		interrupt()
		<-result
	}
	begin()
	s.expect("partition cancel", `TO a \d 1 1:\S+first ok$`)
	s.await("config show broker/1", `SOURCE VALUE( cordoned.log.dirs dynamic broker( \S+)?) ok$`)
	begin()
	s.expect("cluster balance --limit 1000000000", "Partitions to move: 0,.* ok$")
	s.expect("broker show 1", `first: 2.9 MiB.*second: 2.9 MiB`)
	if keys := s.keys("a"); len(keys) != 6000 {
		t.Errorf("%d records are left", len(keys))
	}
}

// A broker that is down shows no copy, but its move has not ended.
func TestAMoveBetweenDirectoriesWaitsForItsBroker(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1, 2})
	s.must(s.KillBroker(2))
	s.await("broker list", " 2 down 0 ")
	moves := []balance.Move{{Topic: "a", From: []int32{1, 2}, To: []int32{1, 2}, Directories: []string{balance.AnyDirectory, "/disk"}}}
	notes, stderr := io.Pipe()
	go func() {
		stderr.CloseWithError(newProgress(&session{Client: s.client, err: stderr}, moves).await(t.Context(), moves))
	}()
	if note, err := bufio.NewReader(notes).ReadString('\n'); !strings.Contains(note, "wait for the start of broker 2") {
		t.Fatal(note, err)
	}
	s.must(s.StartBroker(t.Context(), 2))
	_, err := io.Copy(io.Discard, notes)
	s.must(err)
}

func TestARetirementNamesTheCordonThatItReplaces(t *testing.T) {
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	s := newStageWith(t, 1, map[string]string{"log.dirs": first + "," + second, "cordoned.log.dirs": second})
	s.expect("broker retire 1", `this replaces cordoned.log.dirs=\S+second of broker 1`)
}

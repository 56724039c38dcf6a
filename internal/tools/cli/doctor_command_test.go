package cli

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy"
	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

func TestDoctorCausesNoWarningAtCoordinators(t *testing.T) {
	var log logtest.Buffer
	servers, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, servers.Stop(context.Background())) })
	s := &stage{Cluster: servers, t: t}
	s.expect("doctor "+servers.ZooKeeper(), "ok$")
	s.expect("doctor "+s.file("zookeeper.client.secure=false\nzookeeper.connect="+servers.ZooKeeper()), "There is one coordinator.* ok$")
	if strings.Contains(log.String(), "client refused") {
		t.Error(log.String())
	}
}

func TestDoctorNamesWhatStopsAStart(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("t", 1, []int32{1})
	logs := t.TempDir()
	s.must(os.WriteFile(filepath.Join(logs, "meta.properties"), []byte("#\n#Java's date\nversion=0\nbroker.id=2\n"), 0o600))
	file := s.file("broker.id=2\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs=" + logs + "\nzookeeper.connect=" + s.ZooKeeper())
	brokers, ensemble := s.Kafka()[0], s.ZooKeeper()
	named := func(pattern string, targets ...string) {
		t.Helper()
		for _, target := range targets {
			s.expect("doctor "+target, pattern)
		}
	}

	s.expect(`znode create /migration {"kraft_metadata_offset":7}`, "ok$")
	named("NOTE /migration shows that a migration to KRaft was rolled back.* delete /migration", brokers, ensemble)
	for _, target := range []string{brokers, ensemble, file, logs} {
		if got := s.run(t.Context(), "doctor "+target); strings.Contains(got, "to start") {
			t.Errorf("%s: %s", target, got)
		}
	}

	s.expect(`znode create /config/brokers/2 {"version":1,"config":{"ssl.client.auth":"required"}}`, "ok$")
	named("Broker 2 has ssl.client.auth from kafka-configs", brokers, ensemble)
	named("refuses to start: ssl.client.auth=required", file)

	s.expect(`znode set /config/topics/t {"version":1,"config":{"confluent.tier.enable":"true","remote.storage.enable":"true"}}`, "ok$")
	named("to start: topics with confluent.tier.enable=true", brokers, ensemble, file)
	named("to start: topics with remote.storage.enable=true", brokers)

	s.expect(`znode set /controller {"brokerid":1,"kraftControllerEpoch":4}`, "ok$")
	named("to start: /controller shows that a KRaft controller", brokers, ensemble, file)

	s.must(os.Mkdir(filepath.Join(logs, "backup"), 0o700))
	named(`refuses to start: log directory \S+ contains "backup"`, file, logs)

	named("NOTE The broker does not start without its coordinators", s.file("listeners=PLAINTEXT://127.0.0.1:0\nlog.dirs="+t.TempDir()+"\nzookeeper.connect=127.0.0.1:1"))
}

package datadir_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/datadir"
)

// start starts a cluster, which is stopped at the end of the test at the latest.
func start(t *testing.T, config understudy.Config) *understudy.Cluster {
	t.Helper()
	cluster, err := understudy.Start(t.Context(), config)
	must.NoError(t, err)
	t.Cleanup(func() { stop(t, cluster) })
	return cluster
}

func stop(t *testing.T, cluster *understudy.Cluster) {
	must.NoError(t, cluster.Stop(context.Background()))
}

func client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	made, err := kgo.NewClient(options...)
	must.NoError(t, err)
	t.Cleanup(made.Close)
	return made
}

func adminOf(t *testing.T, cluster *understudy.Cluster) *kadm.Client {
	return kadm.NewClient(client(t, kgo.SeedBrokers(cluster.Kafka()...)))
}

// fill starts a cluster, creates the topic t with two partitions, and stops.
func fill(t *testing.T, config understudy.Config, replicas int16, settings map[string]*string) {
	t.Helper()
	cluster := start(t, config)
	_, err := adminOf(t, cluster).CreateTopic(t.Context(), 2, replicas, settings, "t")
	must.NoError(t, err)
	stop(t, cluster)
}

// expectStart starts and stops a cluster. Its error, or "ready" and its warnings, must contain a text.
func expectStart(t *testing.T, config understudy.Config, want string) {
	t.Helper()
	var log logtest.Buffer
	config.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	cluster, err := understudy.Start(t.Context(), config)
	got := "ready"
	if err != nil {
		got = "refused: " + err.Error()
	} else {
		stop(t, cluster)
	}
	for line := range strings.Lines(log.String()) {
		if _, warning, found := strings.Cut(line, "msg=configuration"); found {
			got += warning
		}
	}
	if !strings.Contains(got+".", want) {
		t.Errorf("%+v\ngot %s\nwant %s", config, got, want)
	}
}

func TestDirectoryRemembersItsBrokers(t *testing.T) {
	longtest.Slow(t)
	spread, replicated, strict := t.TempDir(), t.TempDir(), t.TempDir()
	fill(t, understudy.Config{Data: spread, Brokers: 2}, 1, nil)
	expectStart(t, understudy.Config{Data: spread, Brokers: 1}, "topic t does not work with 1: give --brokers 2")
	if found := start(t, understudy.Config{Data: spread}).Kafka(); len(found) != 2 {
		t.Errorf("without a number: %v", found)
	}
	fill(t, understudy.Config{Data: replicated, Brokers: 2}, 2, nil)
	expectStart(t, understudy.Config{Data: replicated, Brokers: 1}, "ready key=--brokers")
	expectStart(t, understudy.Config{Data: replicated, Brokers: 3}, "ready.")
	fill(t, understudy.Config{Data: strict, Brokers: 2}, 2, map[string]*string{"min.insync.replicas": new("2")})
	expectStart(t, understudy.Config{Data: strict, Brokers: 1}, "give --brokers 2")
}

func TestDirectoryRemembersItsTier(t *testing.T) {
	longtest.Slow(t)
	t.Chdir(t.TempDir())
	fill(t, understudy.Config{Data: "data", Tier: "old"}, 1, map[string]*string{"remote.storage.enable": new("true")})
	must.NoError(t, os.Mkdir("old/copies", 0o755))
	expectStart(t, understudy.Config{Data: "data"}, "old: give that as --tier")
	expectStart(t, understudy.Config{Data: "data", Tier: "new"}, "old: give that as --tier")
	must.NoError(t, os.Rename("old", "new"))
	expectStart(t, understudy.Config{Data: "data", Tier: "third"}, "old: give that as --tier")
	expectStart(t, understudy.Config{Data: "data", Tier: "new"}, "ready.")
	must.NoError(t, os.RemoveAll("new"))
	expectStart(t, understudy.Config{Data: "data", Tier: "new"}, "ready key=--tier")
}

func TestDirectoryRemembersItsProperties(t *testing.T) {
	longtest.Slow(t)
	t.Chdir(t.TempDir())
	fill(t, understudy.Config{Data: "own", Properties: map[string]string{"log.retention.ms": "-1"}}, 1, nil)
	expectStart(t, understudy.Config{Data: "own", Properties: map[string]string{"log.dirs": "other"}}, "refused: the data directory own has its records in")
	must.NoError(t, os.Rename("own", "moved"))
	expectStart(t, understudy.Config{Data: "moved"}, "ready key=log.retention.ms")
	fill(t, understudy.Config{Data: "apart", Properties: map[string]string{"log.dirs": "a,b"}}, 1, nil)
	expectStart(t, understudy.Config{Data: "apart"}, "refused: the data directory apart has its records in")
	expectStart(t, understudy.Config{Data: "apart", Properties: map[string]string{"log.dirs": "a"}}, "b are left out")
}

func TestForgottenPropertyDeletesNothing(t *testing.T) {
	longtest.Slow(t)
	data := t.TempDir()
	expect := func(properties map[string]string, want string) {
		t.Helper()
		cluster := start(t, understudy.Config{Data: data, Properties: properties})
		defer stop(t, cluster)
		described, err := adminOf(t, cluster).DescribeTopicConfigs(t.Context(), "t")
		must.NoError(t, err)
		values := map[string]string{}
		for _, setting := range described[0].Configs {
			values[setting.Key] = setting.MaybeValue()
		}
		if got := values["retention.ms"] + " " + values["cleanup.policy"]; got != want {
			t.Errorf("with %v: %s, want %s", properties, got, want)
		}
	}
	fill(t, understudy.Config{Data: data, Properties: map[string]string{"log.retention.ms": "-1", "log.cleanup.policy": "compact"}}, 1, nil)
	expect(nil, "-1 compact")
	expect(map[string]string{"log.cleanup.policy": "compact,delete"}, "-1 compact,delete")
	expect(map[string]string{"log.retention.hours": "1"}, "3600000 delete")
	expect(nil, "604800000 delete")
	for stored, want := range map[string]string{
		`{"properties":["log.retention.ms"]}`:                                               "-1 delete",
		`{"properties":["log.retention.hours"],"retention":{"log.retention.hours":"1000"}}`: "3600000000 delete",
	} {
		must.NoError(t, os.WriteFile(filepath.Join(data, "last-start.json"), []byte(stored), 0o644))
		expect(nil, want)
	}
}

// t.TempDir has the name of the test, with its commas.
func TestDataMayHaveAnyName(t *testing.T) {
	longtest.Slow(t)
	for _, name := range []string{"acks=all,_gzip", " a #1, \"b\" "} {
		t.Chdir(t.TempDir())
		fill(t, understudy.Config{Data: name, Tier: name}, 1, nil)
		expectStart(t, understudy.Config{Data: name, Tier: name}, "ready.")
		if entries, err := os.ReadDir("."); len(entries) != 1 || datadir.Brokers(name) != 1 {
			t.Errorf("%q: %v, %v", name, entries, err)
		}
	}
}

// Earlier versions have stored such settings.
func TestRefusedSettingBlocksNoOtherChange(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, understudy.Config{Data: t.TempDir()})
	admin := adminOf(t, cluster)
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "t")
	must.NoError(t, err)
	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: cluster.ZooKeeper()})
	must.NoError(t, err)
	defer session.Close()
	const stored = `{"version":1,"config":{"remote.log.copy.disable":"true"}}`
	must.NoError(t, session.Do(t.Context(), zkclient.SetData("/config/topics/t", []byte(stored), -1)).Err)
	for _, c := range []struct {
		name, value string
		want        error
	}{
		{"retention.ms", "5", nil}, {"remote.storage.enable", "true", kerr.InvalidConfig},
		{"remote.log.copy.disable", "false", nil}, {"remote.log.copy.disable", "true", kerr.InvalidConfig},
	} {
		answers, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: c.name, Value: &c.value}}, "t")
		if err != nil || !errors.Is(answers[0].Err, c.want) {
			t.Errorf("%s=%s: %v, %v", c.name, c.value, answers, err)
		}
	}
}

func TestNamesOnADiskThatIgnoresCase(t *testing.T) {
	longtest.Slow(t)
	data := t.TempDir()
	cluster := start(t, understudy.Config{Data: data})
	// The broker finds this file on such a disk.
	upper := filepath.Join(datadir.LogDir(data, 1), "META.PROPERTIES")
	if _, missing := os.Stat(upper); missing != nil {
		both, err := adminOf(t, cluster).CreateTopics(t.Context(), 1, 1, nil, "a", "A")
		must.NoError(t, errors.Join(err, both.Error(), os.WriteFile(upper, nil, 0o600)))
	}
	for _, names := range [][]string{{"orders", "ORDERS"}, {"Orders"}} {
		answers, err := adminOf(t, cluster).CreateTopics(t.Context(), 1, 1, nil, names...)
		if last := answers[names[len(names)-1]]; err != nil || !strings.Contains(last.ErrMessage, "ignores case") {
			t.Errorf("%v: %+v, %v", names, answers, err)
		}
	}
	producer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.AllowAutoTopicCreation())
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "Orders"}).FirstErr(); !errors.Is(err, kerr.InvalidTopicException) {
		t.Errorf("on demand: %v", err)
	}
}

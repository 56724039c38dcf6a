package datadir_test

import (
	"archive/zip"
	"crypto/tls"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

// TestOldDataOpens opens the directories that earlier commits have written: a topic of three records, a
// consumer group that has read them, and a znode.
func TestOldDataOpens(t *testing.T) {
	longtest.Slow(t)
	for _, commit := range []string{"ad0ddc0", "3930dbd", "4055ab9a", "8dcbe748", "9ca84c3e", "83799751", "25c90544", "d1154f43", "5c80a66a", "21f0e23c"} {
		t.Run(commit, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, commit, "start", dir)
			cluster := start(t, understudy.Config{Data: dir, Properties: map[string]string{"log.retention.ms": "-1"}})
			consumer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.ConsumeTopics("old"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
			var read []string
			for len(read) < 3 {
				fetches := consumer.PollFetches(t.Context())
				if err := fetches.Err(); err != nil {
					t.Fatal(err)
				}
				fetches.EachRecord(func(r *kgo.Record) { read = append(read, string(r.Key)+string(r.Value)) })
			}
			if got := strings.Join(read, " "); got != "a1 b2 c3" {
				t.Errorf("the topic has %s", got)
			}
			offsets, err := kadm.NewClient(consumer).FetchOffsets(t.Context(), "g")
			if offset, found := offsets.Lookup("old", 0); err != nil || !found || offset.At != 3 {
				t.Errorf("the group is at %+v, %v", offset, err)
			}
			session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: cluster.ZooKeeper()})
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close()
			if result := session.Do(t.Context(), zkclient.GetData("/kept", false)); result.Err != nil || string(result.Data) != commit {
				t.Errorf("the znode has %q, %v", result.Data, result.Err)
			}
		})
	}
}

// TestOldCompactedLogOpensOnANewDisk moves a folder with the keys 0 to 19, and with gaps between its segments.
func TestOldCompactedLogOpensOnANewDisk(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "25c90544", "start", dir)
	t.Chdir(dir)
	must.NoError(t, os.Mkdir("new", 0o755))
	must.NoError(t, os.Rename("broker-1/log/compacted-0", "new/compacted-0"))
	must.NoError(t, os.Remove("last-start.json")) // it refuses other log.dirs
	cluster := start(t, understudy.Config{Data: ".", Properties: map[string]string{"log.dirs": "broker-1/log,new", "log.retention.ms": "-1"}})
	consumer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.ConsumeTopics("compacted"))
	last, err := consumer.ProduceSync(t.Context(), &kgo.Record{Topic: "compacted", Key: []byte("last")}).First()
	must.NoError(t, err)
	keys := map[string]bool{}
	for !keys["last"] {
		fetches := consumer.PollFetches(t.Context())
		must.NoError(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { keys[string(r.Key)] = true })
	}
	if len(keys) != 22 || last.Offset != 40 { // with "busy" and "last"
		t.Errorf("the next offset is %d, and the keys are %v", last.Offset, keys)
	}
}

// TestOldEmptyFoldersOpen writes to a partition that was never written to, and whose folder is empty.
func TestOldEmptyFoldersOpen(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "4055ab9a", "start", dir)
	if files, err := os.ReadDir(filepath.Join(dir, "broker-1/log/many-199")); err != nil || len(files) > 0 {
		t.Fatal(files, err)
	}
	producer := client(t, kgo.SeedBrokers(start(t, understudy.Config{Data: dir}).Kafka()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if record, err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "many", Partition: 199}).First(); err != nil || record.Offset != 0 {
		t.Errorf("the first record is at %d, %v", record.Offset, err)
	}
}

// TestOldEligibleReplicasOpen starts two killed brokers, of which the second is eligible. Partition 0 has three records.
// Partition 1 has none, and its topic id is only staged.
func TestOldEligibleReplicasOpen(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "56b591e9", "start", dir)
	producer := client(t, kgo.SeedBrokers(start(t, understudy.Config{Data: dir, Brokers: 2}).Kafka()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for partition, want := range map[int32]int64{0: 3, 1: 0} {
		if record, err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "old", Partition: partition}).First(); err != nil || record.Offset != want {
			t.Errorf("the next record of partition %d is at %d, %v", partition, record.Offset, err)
		}
	}
}

// TestOldLaggingFollowerOpens starts two killed brokers. The state of the partition, which has three records, was given
// "ahead_of":[2]. last-start.json names a property.
func TestOldLaggingFollowerOpens(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "b6f36154", "start", dir)
	expectStart(t, understudy.Config{Data: dir}, "key=log.retention.ms")
	producer := client(t, kgo.SeedBrokers(start(t, understudy.Config{Data: dir}).Kafka()...))
	if record, err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "old"}).First(); err != nil || record.Offset != 3 {
		t.Errorf("the next record is at %d, %v", record.Offset, err)
	}
}

// TestOldProofsOfElectionsOpen reads a journal with two handovers after a drain, and a restart that has preserved the log of broker 1.
func TestOldProofsOfElectionsOpen(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "7b622101", "journal", dir)
	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: start(t, understudy.Config{Data: dir}).ZooKeeper()})
	must.NoError(t, err)
	defer session.Close()
	stored, err := registry.New(session, nil).Journal(t.Context())
	must.NoError(t, err)
	var proofs string
	for _, wave := range stored.Waves {
		proofs += fmt.Sprint(wave.Changes[0].Drained, wave.Changes[0].Preserved, "; ")
	}
	if !strings.HasPrefix(proofs, "true []; true []; false []; false [1]; ") {
		t.Errorf("the journal has %s", proofs)
	}
}

// TestOldRetentionStays starts a broker with three records, whose last start has had log.retention.hours=876000.
func TestOldRetentionStays(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "698e4117", "start", dir)
	expectStart(t, understudy.Config{Data: dir}, "it is 876000 until you give another value")
	consumer := client(t, kgo.SeedBrokers(start(t, understudy.Config{Data: dir}).Kafka()...), kgo.ConsumeTopics("old"))
	if records := consumer.PollFetches(t.Context()).Records(); len(records) != 3 {
		t.Errorf("read %d records", len(records))
	}
}

// TestOldStandbyOpens starts a standby with three records whose source is gone, before and after its failover.
func TestOldStandbyOpens(t *testing.T) {
	longtest.Slow(t)
	for _, old := range []struct {
		commit, folder string
		role           plan.Role
		offsets        []int64 // with one more record
	}{
		{"6b634883", "following", plan.Following, []int64{0, 1, 2, 3}},
		{"6b634883", "failed-over", plan.Active, []int64{0, 1, 2, 2_000_000_000}},
		{"83799751-standby", "failed-over", plan.Active, []int64{0, 1, 2, 2_000_000_000, 2_000_000_001}},
		{"6a5e2fc4-standby", "failed-over", plan.Active, []int64{0, 1, 2, 3}},
		{"66571f7a-standby", "following", plan.Following, []int64{0, 1, 2, 3}},
	} {
		dir, folder, role := t.TempDir(), old.folder, old.role
		unpack(t, old.commit, folder, dir)
		servers := start(t, understudy.Config{Data: dir, Properties: map[string]string{"log.retention.ms": "-1"}})
		user := client(t, kgo.SeedBrokers(servers.Kafka()...), kgo.ConsumeTopics("old"), kgo.RequestTimeoutOverhead(admin.OrderTimeout))
		order := func(action plan.Action) *plan.Answer {
			for {
				answer, err := admin.OrderAt(t.Context(), &admin.Client{Client: kadm.NewClient(user), Requests: user}, 1, &plan.Order{Action: action})
				if must.NoError(t, err); answer.Waiting == "" {
					return answer
				}
			}
		}
		got := order(plan.ShowStatus)
		hasTime := role == plan.Following && got.Status.AtMs > got.State.SinceMs // a time in this clock's future does not count
		if got.State.Role != role || (hasTime && got.Status.Topics[0].CompleteMs == 0) {
			t.Errorf("%s: %+v, %+v", folder, got.State, got.Status)
		}
		order(plan.Failover)
		must.NoError(t, user.ProduceSync(t.Context(), &kgo.Record{Topic: "old"}).FirstErr())
		var offsets []int64
		for len(offsets) < len(old.offsets) {
			user.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { offsets = append(offsets, r.Offset) })
		}
		if !slices.Equal(offsets, old.offsets) {
			t.Errorf("%s: the offsets are %v", folder, offsets)
		}
	}
}

// TestOldDeletedEpochsOpen creates a topic again that was deleted in leader epoch 6483.
func TestOldDeletedEpochsOpen(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "9ca84c3e", "start", dir)
	user := client(t, kgo.SeedBrokers(start(t, understudy.Config{Data: dir}).Kafka()...), kgo.AllowAutoTopicCreation())
	if err := user.ProduceSync(t.Context(), &kgo.Record{Topic: "gone"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	topics, err := kadm.NewClient(user).ListTopics(t.Context(), "gone")
	if epoch := topics["gone"].Partitions[0].LeaderEpoch; err != nil || epoch != 6484 {
		t.Errorf("the leader epoch is %d, %v", epoch, err)
	}
}

// TestOldPasswordOpens starts a broker whose key store and password kafka-configs has set. The password is stored
// encrypted. The certificate of the first file has the serial number 1, and that of the second 2.
func TestOldPasswordOpens(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "a5a1b2a7", "start", dir)
	t.Chdir(dir)
	cluster := start(t, understudy.Config{Data: "data", Properties: map[string]string{
		"listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "password.encoder.secret": "secret",
		"ssl.keystore.location": "first.p12", "ssl.keystore.password": "first",
	}})
	connection, err := tls.Dial("tcp", cluster.Kafka()[0], &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // only the number counts
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	if serial := connection.ConnectionState().PeerCertificates[0].SerialNumber; serial.Int64() != 2 {
		t.Errorf("the broker has certificate %d", serial)
	}
}

// TestOldMovesEnd opens two log directories, with their reserves, and two unfinished moves from a to b. A part of half-0
// is in a -future folder. twin-0 is in both, with the marks of a switch. The records of each are the numbers below 200.
func TestOldMovesEnd(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "8e167d37", "start", dir)
	t.Chdir(dir)
	cluster := start(t, understudy.Config{Data: "data", Properties: map[string]string{"log.dirs": "a,b", "log.retention.ms": "-1"}})
	operator := kadm.NewClient(client(t, kgo.SeedBrokers(cluster.Kafka()...)))
	limit := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "replica.alter.log.dirs.io.max.bytes.per.second"}}
	if answers, err := operator.AlterBrokerConfigs(t.Context(), limit, 1); err != nil || answers[0].Err != nil {
		t.Fatal(answers, err)
	}
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) { // no event announces the end of a move
		logs, _ := filepath.Glob("?/*-0")
		marks, _ := filepath.Glob("?/*-0/move-*")
		if filepath.ToSlash(strings.Join(logs, " ")) == "b/half-0 b/twin-0" && len(marks) == 0 {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("logs %v, marks %v", logs, marks)
		}
	}
	readNumbers(t, cluster, "half", "twin")
}

// readNumbers expects the numbers below 200 in each topic.
func readNumbers(t *testing.T, cluster *understudy.Cluster, topics ...string) {
	t.Helper()
	consumer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.ConsumeTopics(topics...))
	for read := map[string]int{}; slices.ContainsFunc(topics, func(topic string) bool { return read[topic] < 200 }); {
		fetches := consumer.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if number, err := strconv.Atoi(string(r.Value)); err != nil || number != read[r.Topic] {
				t.Fatalf("record %d of %s is %s", read[r.Topic], r.Topic, r.Value)
			}
			read[r.Topic]++
		})
	}
}

// TestOldTiersOpen reads a topic whose records are all remote. The objects of a deleted topic are still in the store.
func TestOldTiersOpen(t *testing.T) {
	longtest.Slow(t)
	dir := t.TempDir()
	unpack(t, "8ee494fd", "start", dir)
	t.Chdir(dir)
	readNumbers(t, start(t, understudy.Config{Data: "data", Tier: "tier"}), "old")
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) { // no event announces the deletion
		objects, _ := filepath.Glob("tier/gone-*/0/*")
		if len(objects) == 0 {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the store still has %v", objects)
		}
	}
}

// unpack copies a folder of testdata/COMMIT.zip.
func unpack(t *testing.T, commit, folder, to string) {
	t.Helper()
	archive, err := zip.OpenReader(filepath.Join("testdata", commit+".zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	files, err := fs.Sub(archive, folder)
	if err == nil {
		err = os.CopyFS(to, files)
	}
	if err != nil {
		t.Fatal(err)
	}
}

package doctor

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/admin"
)

// texts shows findings as doctor prints them, without line breaks and remedies.
func texts(found Findings) string {
	var lines []string
	for _, f := range found {
		lines = append(lines, f.Severity.String()+": "+f.Problem)
	}
	return strings.Join(lines, "\n")
}

func TestDiagnoseCluster(t *testing.T) {
	setting := func(value string) map[string]kadm.Config {
		return map[string]kadm.Config{
			"message.max.bytes": {Key: "message.max.bytes", Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig},
			"broker.id":         {Key: "broker.id", Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig},
		}
	}
	healthy := func() *admin.ClusterState {
		return &admin.ClusterState{
			Servers: "b:9092", Brokers: []int32{1, 2, 3}, Controller: 1,
			Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1, Host: "a", Port: 9092}, {NodeID: 2, Host: "b", Port: 9092}, {NodeID: 3, Host: "c", Port: 9092}}},
			Topics: []admin.Topic{{Name: "t", MinInSync: 2, Partitions: []admin.Partition{
				{Topic: "t", Partition: 0, Leader: 1, Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2, 3}},
				{Topic: "t", Partition: 1, Leader: 2, Replicas: []int32{2, 3, 1}, InSync: []int32{1, 2, 3}},
			}}},
			Settings:    map[int32]map[string]kadm.Config{1: setting("5"), 2: setting("5")},
			Directories: []admin.LogDir{{Broker: 1, Dir: "/data", TotalBytes: 100, UsableBytes: 50}},
			Members:     ensemble(),
		}
	}
	for name, test := range map[string]struct {
		change func(s *admin.ClusterState, p *admin.Partition)
		want   string
	}{
		"healthy": {func(*admin.ClusterState, *admin.Partition) {}, ""},
		"brokers that cannot connect to each other": {
			func(s *admin.ClusterState, _ *admin.Partition) {
				s.Unreachable = []journal.Unreachable{{From: 2, To: 1, FromAddress: "b:9092", ToAddress: "localhost:9092", Since: time.Unix(0, 0)}}
			}, "critical: Broker 2 (b:9092) cannot connect to broker 1 (localhost:9092), although both run, since 1970-01-01 00:00:00 UTC.",
		},
		"an isolated broker": {
			func(s *admin.ClusterState, _ *admin.Partition) {
				s.Isolated, s.Unanswered = true, map[int32]error{2: os.ErrDeadlineExceeded}
			}, "critical: Either most machines are down, or this one is cut off from them: " + admin.IsolatedBroker + ".",
		},
		"a disk that hangs": {
			func(s *admin.ClusterState, _ *admin.Partition) {
				s.Unresponsive = journal.Verdict{{Broker: 2, Directory: "/data", Since: time.Unix(0, 0)}}
			}, "critical: The disk of broker 2 (/data) has not answered since 1970-01-01 00:00:00 UTC.\n" +
				"critical: Partitions that still have an unresponsive leader, which clients may be unable to use: t-1.",
		},
		"a silent broker, which metadata leaves out": {
			func(s *admin.ClusterState, _ *admin.Partition) {
				s.Brokers, s.Unresponsive = []int32{1, 2}, journal.Verdict{{Broker: 3, Witnesses: []cluster.BrokerID{1, 2}, Since: time.Unix(0, 0)}}
			}, "critical: Broker 3 has not answered brokers 1, 2 since 1970-01-01 00:00:00 UTC, although its session lives.",
		},
		"a dead broker": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Brokers = []int32{1, 2}
				for i := range s.Topics[0].Partitions {
					s.Topics[0].Partitions[i].InSync = []int32{1, 2}
				}
			}, "warning: Broker 3 is down. Its replicas: 2.",
		},
		"no leader": {
			func(s *admin.ClusterState, p *admin.Partition) { p.Leader, p.InSync = -1, []int32{3} },
			"critical: Partitions without a leader, which clients can neither write nor read: t-0.",
		},
		"too few in sync": {
			func(s *admin.ClusterState, p *admin.Partition) { p.InSync = []int32{1} },
			"critical: Partitions that refuse writes with acks=all, because fewer replicas than min.insync.replicas are in sync: t-0.\n" +
				"warning: Under-replicated partitions, although their brokers run: t-0.",
		},
		"a high minimum": {
			func(s *admin.ClusterState, p *admin.Partition) { s.Topics[0].MinInSync = 4 },
			"warning: Partitions that acknowledge records with fewer copies than min.insync.replicas, because they do not have so many replicas: t-0, t-1.",
		},
		"no spare replica": {
			func(s *admin.ClusterState, p *admin.Partition) { s.Topics[0].MinInSync = 3 },
			"warning: Partitions that refuse writes with acks=all when one broker stops, because min.insync.replicas is their number of replicas: t-0, t-1.",
		},
		"one replica": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Topics[0].MinInSync, p.Replicas, p.InSync = 1, []int32{1}, []int32{1}
			},
			"warning: Partitions with one replica, whose records are lost with the disk of one broker: t-0.",
		},
		"a reassignment": {
			func(s *admin.ClusterState, p *admin.Partition) {
				p.Replicas, p.Adding, p.InSync = []int32{1, 2, 3}, []int32{3}, []int32{1, 2}
				s.Topics[0].MinInSync = 1
			}, "",
		},
		"another leader": {
			func(s *admin.ClusterState, p *admin.Partition) { p.Leader = 3 },
			"note: Partitions that their preferred broker does not lead, which may load brokers unevenly: t-0.",
		},
		"a broken disk and a full one": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Directories = []admin.LogDir{{Broker: 1, Dir: "/a", TotalBytes: 100, UsableBytes: 4}, {Broker: 2, Dir: "/b", Err: kerr.KafkaStorageError}}
			},
			"critical: Broker 2 cannot use its log directory /b: " + kerr.KafkaStorageError.Error() + ".\nwarning: The disk of broker 1 with /a is 96 % full.",
		},
		"different settings": {
			func(s *admin.ClusterState, p *admin.Partition) { s.Settings[3] = setting("7") },
			"note: Brokers have different values of message.max.bytes: 5 (brokers 1, 2), 7 (broker 3).",
		},
		"a setting that one broker hides": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Settings[2] = setting("7")
				s.Settings[3] = map[string]kadm.Config{"message.max.bytes": {Sensitive: true}}
			},
			"note: Brokers have different values of message.max.bytes: 5 (broker 1), 7 (broker 2).",
		},
		"damaged records": {
			func(s *admin.ClusterState, p *admin.Partition) { s.Ends = &admin.Ends{Damaged: []string{"t-1"}} },
			"critical: Partitions with damaged records, which consumers do not get: t-1.",
		},
		"another broker at the address": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Unanswered = map[int32]error{2: kerr.InvalidRequest}
			},
			"critical: At the address of broker 2, another broker answers.",
		},
		"an unknown host name": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Unanswered = map[int32]error{3: errors.New("no such host")}
			},
			"critical: Broker 3 does not answer this machine at c:9092, its address for clients: no such host.",
		},
		"folders of other topics": {
			func(s *admin.ClusterState, p *admin.Partition) {
				s.Topics[0].ID = "new"
				s.Folders = []admin.Folder{
					{Broker: 1, Path: "/data/t-0", Topic: "t", Partition: 0, OtherID: "old"}, {Broker: 1, Path: "/data/t-1", Topic: "t", Partition: 1},
					{Broker: 2, Path: "/data/t-7", Topic: "t", Partition: 7}, {Broker: 2, Path: "/data/gone-0", Topic: "gone"},
					{Broker: 2, Path: "/data/t-8", Topic: "t", Partition: 8, OtherID: "old"},
				}
			},
			"critical: Broker 1 does not serve t-0: the topic has the id new, but the records in /data/t-0 have the id old.\n" +
				"note: Broker 2 has partitions on disk that the cluster has not assigned to it: /data/t-7, /data/gone-0, /data/t-8.",
		},
		"no controller": {
			func(s *admin.ClusterState, p *admin.Partition) { s.Controller = -1 },
			"critical: No broker is the controller, so no partition can get a new leader.",
		},
	} {
		state := healthy()
		test.change(state, &state.Topics[0].Partitions[0])
		if got := texts(Diagnose(state)); got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, test.want)
		}
	}
}

func TestFolderOfAFormerReplicaAfterALoss(t *testing.T) {
	s := &admin.ClusterState{At: time.Unix(2, 0)}
	s.Topics = []admin.Topic{{Name: "t", Partitions: []admin.Partition{{Topic: "t", Replicas: []int32{1}}}}}
	s.Folders = []admin.Folder{{Broker: 2, Path: "/data/t-0", Topic: "t", Size: 100}}
	s.LossyElections = []journal.Event{{
		Wave: &journal.Wave{At: time.Unix(1, 0)}, Change: journal.Change{Partitions: map[string]journal.Spans{"t": {{}}}},
	}}
	if got := texts(checkFolders(s)); !strings.HasPrefix(got, "warning: Broker 2 may have the only copy of acknowledged records of t-0") {
		t.Error(got)
	}
	s.LossyElections, s.Folders[0].OnlyCopy = nil, true
	if got := texts(checkFolders(s)); !strings.HasPrefix(got, "warning: Broker 2 may have the only copy") {
		t.Errorf("if only the broker knows of the loss: %s", got)
	}
}

func TestRecordsInFlightAtAHandoverAreNoLoss(t *testing.T) {
	s := &admin.ClusterState{At: time.Unix(3, 0)}
	s.Topics = []admin.Topic{{Name: "t"}}
	for _, test := range []struct {
		drained, lost bool
		committed     cluster.Offset
	}{{drained: true}, {lost: true}, {drained: true, committed: 6, lost: true}} {
		s.Folders = []admin.Folder{{Broker: 2, Topic: "t", Truncations: []cluster.Truncation{{From: 5, End: 7, Committed: test.committed, TimeMs: 2000}}}}
		stop := journal.Decision{From: 2, To: 1, Cause: journal.Stopped, Drained: test.drained}
		s.Waves = []journal.Wave{{At: time.Unix(1, 0), Changes: []journal.Change{{Decision: stop, Partitions: map[string]journal.Spans{"t": {{}}}}}}}
		if found := checkTruncations(s); len(found) != 1 || (found[0].Kind == RecordsLost) != test.lost {
			t.Errorf("%+v: %s", test, texts(found))
		}
	}
}

func TestElectionWithoutAnInSyncReplica(t *testing.T) {
	s := &admin.ClusterState{}
	s.Topics = []admin.Topic{{Name: "t", Partitions: []admin.Partition{{Topic: "t", Replicas: []int32{1, 2}, InSync: []int32{1}}}}}
	change := journal.Change{Partitions: map[string]journal.Spans{"t": {{}}}}
	change.Replicas = []journal.Replica{{Broker: 1, Candidacy: journal.LogUnknown}, {Broker: 2, Candidacy: journal.Gone}}
	change.Rule = journal.Partial
	overview := journal.Overview{Waves: []journal.Wave{{At: time.Unix(1, 0), Changes: []journal.Change{change}}}}
	s.PartialElections = overview.Account(time.Time{}).Partial
	if got := texts(checkElections(s)); !strings.HasPrefix(got, "warning: ") || !strings.Contains(got, "without broker 2") {
		t.Error(got)
	}
	if asked, missed := MissedElections(s, 1), MissedElections(s, 2); len(asked) != 0 || len(missed) != 1 {
		t.Errorf("broker 1 has missed %v, and broker 2 %v", asked, missed)
	}
	s.Topics[0].Partitions[0].InSync = []int32{1, 2}
	if got := texts(checkElections(s)); got != "" {
		t.Errorf("after its return: %s", got)
	}
	s.Topics[0].Partitions[0] = admin.Partition{Topic: "t", Replicas: []int32{1}, InSync: []int32{1}}
	if got := texts(checkElections(s)); !strings.Contains(got, "without broker 2") {
		t.Errorf("after a move in its absence: %s", got)
	}
	s.Brokers, s.Folders = []int32{1, 2}, []admin.Folder{{Broker: 2, Topic: "t", Size: 100}}
	if got := texts(append(checkElections(s), checkFolders(s)...)); !strings.HasPrefix(got, "warning: Broker 2 may have the only copy") {
		t.Errorf("after the move and its return: %s", got)
	}
	s.PartialElections = nil
	if got := checkFolders(s)[0].Remedy; !strings.Contains(got, "only copy of acknowledged records") {
		t.Errorf("if it had left the ISR before the election: %s", got)
	}
}

func TestOneWarningForAWaveWithoutABroker(t *testing.T) {
	s, wave := &admin.ClusterState{}, &journal.Wave{At: time.Unix(1, 0)}
	for _, topic := range []string{"a", "b"} {
		s.Topics = append(s.Topics, admin.Topic{Name: topic, Partitions: []admin.Partition{{Topic: topic, Replicas: []int32{1, 2}}}})
		change := journal.Change{Partitions: map[string]journal.Spans{topic: {{}}}}
		change.Replicas = []journal.Replica{{Broker: 2, Candidacy: journal.Gone}}
		s.PartialElections = append(s.PartialElections, journal.Event{Wave: wave, Change: change})
	}
	if found := checkElections(s); len(found) != 1 || !strings.Contains(found[0].Problem, "a-0") || !strings.Contains(found[0].Problem, "b-0") {
		t.Error(texts(found))
	}
}

func TestInternalTopicIsOnlyOnDisk(t *testing.T) {
	s := &admin.ClusterState{Brokers: []int32{1}, Folders: []admin.Folder{{Broker: 1, Topic: "__consumer_offsets"}}}
	if got := texts(checkCoordinators(s, nil)); !strings.HasPrefix(got, "warning: __consumer_offsets does not exist") {
		t.Error(got)
	}
	s.Sight.Hidden = []string{"__consumer_offsets"}
	if got := texts(checkCoordinators(s, nil)); got != "" {
		t.Errorf("for a user who may not see it: %s", got)
	}
}

// ensemble returns three healthy members.
func ensemble() []admin.MemberState {
	return []admin.MemberState{
		{Address: "a:2181", Reached: true, Serving: true, Mode: "leader", Version: "3.9"},
		{Address: "b:2181", Reached: true, Serving: true, Mode: "follower", Version: "3.9"},
		{Address: "c:2181", Reached: true, Serving: true, Mode: "follower", Version: "3.9"},
	}
}

func TestDiagnoseEnsemble(t *testing.T) {
	for name, test := range map[string]struct {
		change func(members []admin.MemberState) []admin.MemberState
		want   string
	}{
		"healthy": {func(m []admin.MemberState) []admin.MemberState { return m }, ""},
		"one down": {
			func(m []admin.MemberState) []admin.MemberState { m[1].Reached, m[1].Serving = false, false; return m },
			"warning: Coordinators that do not serve: b:2181.",
		},
		"no quorum": {
			func(m []admin.MemberState) []admin.MemberState {
				return []admin.MemberState{{Address: "a:2181", Reached: true}, {Address: "b:2181"}, {Address: "c:2181"}}
			},
			"critical: The coordinators have no quorum, so no partition can get a new leader. These do not serve: b:2181, c:2181, a:2181. " +
				"If those that do not answer run, this machine is cut off from them, and they can have a quorum.",
		},
		"one address": {
			func([]admin.MemberState) []admin.MemberState {
				return []admin.MemberState{{Address: "a:2181", Reached: true}}
			},
			"critical: The coordinator a:2181 does not serve. If it has others, it is not known whether they do.",
		},
		"TLS": {
			func(m []admin.MemberState) []admin.MemberState {
				m[1] = admin.MemberState{Address: "b:2181", Reached: true, Foreign: true}
				return m
			},
			"note: These coordinators were not checked, because they do not answer without TLS: b:2181.",
		},
		"a disk that fills": {
			func(m []admin.MemberState) []admin.MemberState { m[1].SecondsLeft = new(int64(600)); return m },
			"warning: The disk of the coordinator b:2181 will be full in 10 minutes, at its recent rate.",
		},
		"a full disk": {
			func(m []admin.MemberState) []admin.MemberState { m[1].Full = true; return m },
			"warning: These coordinators have full disks, and stop serving when their reserve is used: b:2181.",
		},
		"two full disks": {
			func(m []admin.MemberState) []admin.MemberState { m[1].Full, m[2].Full = true, true; return m },
			"critical: These coordinators have full disks, and the ensemble needs them: b:2181, c:2181. " +
				"They refuse most writes when half of their reserve is used, and all when it is gone.",
		},
		"two ensembles": {
			func(m []admin.MemberState) []admin.MemberState { m[2].Mode = "standalone"; return m },
			"critical: These coordinators do not belong together, and each has znodes of its own: a:2181, c:2181.",
		},
		"two versions": {
			func(m []admin.MemberState) []admin.MemberState { m[2].Version = "3.8"; return m },
			"note: Coordinators have different versions: 3.8 (c:2181), 3.9 (a:2181, b:2181).",
		},
		"an even number": {
			func(m []admin.MemberState) []admin.MemberState { return m[:2] }, "warning: 2 coordinators survive no more losses than 1.",
		},
		"one name that does not answer": {
			func([]admin.MemberState) []admin.MemberState { return []admin.MemberState{{Address: "all:2181"}} },
			"warning: No coordinator answers on this machine's network: all:2181.",
		},
		"an expired certificate": {
			func([]admin.MemberState) []admin.MemberState {
				return []admin.MemberState{{Address: "a:2281", TLSError: "expired"}}
			},
			`critical: These coordinators run, but TLS with them fails: a:2281. The last error is "expired".`,
		},
		"one of several": {
			func(m []admin.MemberState) []admin.MemberState { return m[:1] }, "note: a:2181 belongs to an ensemble, and the other members were not checked.",
		},
	} {
		if got := texts(CheckEnsemble(test.change(ensemble())).Sorted()); got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, test.want)
		}
	}
}

func TestDiagnoseFile(t *testing.T) {
	for text, want := range map[string]string{
		"broker.id=1\nzookeeper.connect=a,b,c\nlog.dirs=/tmp/logs\ndefault.replication.factor=3\nmin.insync.replicas=3\n" +
			"offsets.topic.replication.factor=1\nlisteners=PLAINTEXT://localhost:9092\nretention=5\n": `critical: log.dirs has /tmp/logs, which the system may empty when it starts.
warning: New topics have one replica, which is lost with its disk: offsets.topic.replication.factor is 1.
warning: min.insync.replicas is not lower than default.replication.factor, so writes with acks=all fail as soon as one broker stops.
note: Clients on other machines cannot connect: the listener PLAINTEXT has the address localhost.
note: retention: no such key.`,
		"broker.id=one\n": "critical: The server refuses to start: broker.id=one: ",
		"dataDir=/data\nclientPort=2181\nserver.1=a:1:2\nserver.2=b:1:2\ninitLimit=5\nsyncLimit=5\nmyid=1\n": "warning: 2 coordinators survive no more losses than 1.",
	} {
		path := filepath.Join(t.TempDir(), "server.properties")
		must.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		found, err := DiagnoseFile(path)
		must.NoError(t, err)
		if got := texts(found); !strings.HasPrefix(got, want) {
			t.Errorf("%s\ngot\n%s\nwant\n%s", text, got, want)
		}
	}
}

func TestDiagnoseData(t *testing.T) {
	for name, test := range map[string]struct {
		change func(first, last []byte) ([]byte, []byte) // the two segments of a partition
		want   string
	}{
		"healthy":                 {func(first, last []byte) ([]byte, []byte) { return first, last }, ""},
		"a flipped bit":           {func(first, last []byte) ([]byte, []byte) { last[len(last)-1] ^= 1; return first, last }, "critical: "},
		"a torn end":              {func(first, last []byte) ([]byte, []byte) { return first, last[:len(last)-1] }, "note: "},
		"reserved":                {func(first, last []byte) ([]byte, []byte) { return first, append(last, make([]byte, 100)...) }, "note: "},
		"an empty segment":        {func(_, last []byte) ([]byte, []byte) { return nil, last }, "critical: "},
		"compacted away":          {func(_, last []byte) ([]byte, []byte) { return nil, last }, ""},
		"an empty end":            {func(first, _ []byte) ([]byte, []byte) { return first, nil }, "critical: "},
		"truncated in use":        {func(first, _ []byte) ([]byte, []byte) { return first, nil }, "note: "},
		"no folder":               {func(first, last []byte) ([]byte, []byte) { return first, last }, "warning: "},
		"no first segment":        {func(first, last []byte) ([]byte, []byte) { return first, last }, "critical: "},
		"retention at work":       {func(first, last []byte) ([]byte, []byte) { return first, last }, ""},
		"a hole without an index": {func(_, last []byte) ([]byte, []byte) { return nil, last }, "warning: "},
		"a cut segment":           {func(first, last []byte) ([]byte, []byte) { return first[:len(first)-1], last }, "critical: "},
	} {
		dir := t.TempDir()
		var segments [2][]byte
		for i := range segments {
			options := record.DefaultOptions()
			options.BaseOffset = cluster.Offset(i)
			builder := record.NewBuilder(options)
			builder.Append(1, nil, []byte("value"))
			batch, err := builder.Build()
			must.NoError(t, err)
			segments[i] = batch
		}
		first, last := test.change(segments[0], segments[1])
		index := []byte{7: 1, 11: 0}
		if name == "compacted away" || name == "a hole without an index" {
			index = nil
		}
		for path, data := range map[string][]byte{
			"meta.properties": nil, "recovery-point-offset-checkpoint": []byte("0\n1\norders 0 2\n"),
			"orders-0/00000000000000000000.timeindex": index,
			"orders-0/00000000000000000000.log":       first, "orders-0/00000000000000000001.log": last,
		} {
			path = filepath.Join(dir, path)
			must.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)))
		}
		var err error
		switch oldest := filepath.Join(dir, "orders-0", "00000000000000000000.log"); name {
		case "truncated in use", "a torn end":
			var lock io.Closer
			if lock, err = vfs.OS().Lock(filepath.Join(dir, ".lock")); err == nil {
				t.Cleanup(func() { _ = lock.Close() })
			}
		case "compacted away":
			err = os.WriteFile(filepath.Join(dir, "orders-0", "offset-gaps"), nil, 0o644)
		case "no folder":
			err = os.RemoveAll(filepath.Dir(oldest))
		case "no first segment":
			err = os.Remove(oldest)
		case "retention at work":
			err = os.Rename(oldest, oldest+".deleted")
		}
		must.NoError(t, err)
		found, err := DiagnoseData(dir, func(int64, int64) {})
		must.NoError(t, err)
		if got := texts(found); !strings.HasPrefix(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// TestDiagnoseApacheData changes a byte in files that Apache ZooKeeper 3.9.5 has written.
func TestDiagnoseApacheData(t *testing.T) {
	for changed, want := range map[string]string{"": "", "log.1": "critical: ", "snapshot.b": "critical: "} {
		dir := t.TempDir()
		must.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("..", "..", "coordination", "apache", "testdata"))))
		if changed != "" {
			path := filepath.Join(dir, "version-2", changed)
			data, err := os.ReadFile(path)
			must.NoError(t, err)
			data[100] ^= 1
			must.NoError(t, os.WriteFile(path, data, 0o644))
		}
		found, err := DiagnoseData(dir, func(int64, int64) {})
		must.NoError(t, err)
		if got := texts(found); !strings.HasPrefix(got, want) || !strings.Contains(got, changed) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", changed, got, want)
		}
	}
}

// After a restore, the records of a partition without a leader are on broker 2.
func TestAdviceOnMovedRecords(t *testing.T) {
	for want, p := range map[string]admin.Partition{
		"repeat the reassignments":                {Replicas: []int32{1}},
		"add broker 2 to its replicas":            {Replicas: []int32{1}},
		"this unclean election finds its records": {Replicas: []int32{2, 1}, Adding: []int32{2}, Removing: []int32{1}},
		"Only if these disks are lost":            {Replicas: []int32{2, 1}},
	} {
		p.Topic, p.Leader, p.InSync = "t", -1, []int32{1}
		s := &admin.ClusterState{
			Brokers: []int32{1, 2},
			Topics:  []admin.Topic{{Name: "t", Partitions: []admin.Partition{p}}},
			Folders: []admin.Folder{{Broker: 1, Topic: "t"}, {Broker: 2, Topic: "t", Size: 100}},
		}
		if f := checkLeaders(s, group(s))[0]; !strings.Contains(f.Remedy+f.LastResort, want) {
			t.Errorf("want %q: %+v", want, f)
		}
	}
}

func TestDoctorStartsNoBrokerThatRuns(t *testing.T) {
	for want, replicas := range map[string][]int32{
		"Start broker 2, and wait":                             {1, 2},
		"Make broker 3 answer again, and wait":                 {1, 3},
		"Start broker 2, make broker 3 answer again, and wait": {1, 2, 3},
	} {
		s := &admin.ClusterState{
			Servers: "b:9092", Brokers: []int32{1}, Unresponsive: journal.Verdict{{Broker: 3, Witnesses: []cluster.BrokerID{1, 4}}},
			Topics: []admin.Topic{{Name: "t", MinInSync: 2, Partitions: []admin.Partition{{Topic: "t", Leader: 1, Replicas: replicas, InSync: []int32{1}}}}},
		}
		if got := checkPartitions(s)[0].Remedy; !strings.HasPrefix(got, want) {
			t.Errorf("replicas %v: %s", replicas, got)
		}
	}
}

func TestDoctorDoesNotWaitForADiskThatHangs(t *testing.T) {
	s := &admin.ClusterState{
		Servers: "b:9092", Brokers: []int32{1, 2}, Unresponsive: journal.Verdict{{Broker: 2, Directory: "/data"}},
		Topics: []admin.Topic{{Name: "t", MinInSync: 2, Partitions: []admin.Partition{{Topic: "t", Leader: 1, Replicas: []int32{1, 2}, InSync: []int32{1}}}}},
	}
	found := checkPartitions(s)
	if len(found) < 2 {
		t.Fatalf("want the refused writes and the replica that is out of sync: %v", found)
	}
	for _, f := range found[:2] {
		if !strings.HasPrefix(f.Remedy, "Make broker 2 answer again") || strings.Contains(f.Remedy, "started recently") {
			t.Errorf("%s %s", f.Problem, f.Remedy)
		}
	}
}

package doctor

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

func TestCheckSpace(t *testing.T) {
	for _, test := range []struct {
		space    cluster.DiskSpace
		verdict  journal.Verdict
		severity Severity
		want     string // "": no finding
	}{
		{cluster.DiskSpace{}, nil, Note, ""},
		{cluster.DiskSpace{SecondsLeft: new(int64(30 * secondsPerDay))}, nil, Note, ""},
		{cluster.DiskSpace{SecondsLeft: new(int64(3 * secondsPerDay))}, nil, Note, "will be full in 3 days"},
		{cluster.DiskSpace{SecondsLeft: new(int64(600))}, nil, Warning, "will be full in 10 minutes"},
		{cluster.DiskSpace{Full: true}, nil, Critical, "broker 1 with /data is full"},
		{cluster.DiskSpace{Full: true}, journal.Verdict{{Broker: 1, Full: true}}, Critical, ""},
	} {
		found := checkSpace([]admin.DirSpace{{Broker: 1, Dir: "/data", DiskSpace: test.space}}, test.verdict)
		if (len(found) == 0) != (test.want == "") || len(found) > 0 && (found[0].Severity != test.severity || !strings.Contains(found[0].Problem, test.want)) {
			t.Errorf("%+v, want %q", found, test.want)
		}
	}
}

func TestAReplicaWithoutRoomForItsCopyIsNamed(t *testing.T) {
	p := admin.Partition{Topic: "t", Leader: 2, Replicas: []int32{1, 2}, InSync: []int32{2}}
	s := &admin.ClusterState{Topics: []admin.Topic{{Name: "t", Partitions: []admin.Partition{p}}}, Folders: []admin.Folder{{
		Broker: 1, Path: "/data/t-0", Topic: "t",
		Truncations: []cluster.Truncation{{From: 100, End: 1300, Committed: 1300, Obstacle: "the copy needs 7 bytes"}},
	}}}
	found := checkTruncations(s)
	if len(found) != 1 || !strings.Contains(found[0].Problem, "needs 7 bytes") || !strings.Contains(found[0].Remedy, "move /data/t-0") {
		t.Errorf("%+v", found)
	}
	s.Topics[0].Partitions[0].InSync = []int32{1, 2} // it was elected after all
	if found := checkTruncations(s); len(found) > 0 {
		t.Errorf("in sync: %+v", found)
	}
}

func TestEachFullDiskOfABrokerIsNamed(t *testing.T) {
	full := cluster.DiskSpace{Full: true}
	found := checkSpace([]admin.DirSpace{{Broker: 1, Dir: "/a", DiskSpace: full}, {Broker: 1, Dir: "/b", DiskSpace: full}}, journal.Verdict{{Broker: 1, Directory: "/a", Full: true}})
	if len(found) != 1 {
		t.Errorf("besides the verdict: %v", found)
	}
}

func TestReplicasOnAFullDiskDoNotCatchUp(t *testing.T) {
	for _, minInSync := range []int{1, 2} {
		s := &admin.ClusterState{Brokers: []int32{1, 2}, Unresponsive: journal.Verdict{{Broker: 2, Full: true}}, Topics: []admin.Topic{
			{Name: "t", MinInSync: minInSync, Partitions: []admin.Partition{{Topic: "t", Leader: 1, Replicas: []int32{1, 2}, InSync: []int32{1}}}},
		}}
		if found := checkPartitions(s); len(found) == 0 || !strings.HasPrefix(found[0].Remedy, "Make room") {
			t.Errorf("min.insync.replicas=%d: %v", minInSync, found)
		} else if strings.Contains(found[0].Remedy, "lower the topic's min.insync.replicas") != (minInSync == 2) {
			t.Errorf("min.insync.replicas=%d: retention needs help only below the minimum: %v", minInSync, found)
		}
	}
}

func TestAFullDiskIsReportedOnce(t *testing.T) {
	for _, verdict := range []journal.Verdict{nil, {{Broker: 1, Directory: "/a", Full: true}}} {
		s := &admin.ClusterState{
			Directories: []admin.LogDir{{Broker: 1, Dir: "/a", TotalBytes: 100, UsableBytes: 9}},
			Spaces:      []admin.DirSpace{{Broker: 1, Dir: "/a", DiskSpace: cluster.DiskSpace{Full: true}}},
		}
		found := append(append(checkSpace(s.Spaces, verdict), CheckUnresponsive(verdict)...), checkDirectories(s)...)
		if len(found) != 1 || !strings.Contains(found[0].Problem, "refuses producers") ||
			!strings.Contains(found[0].Remedy, "whole segments") || !strings.Contains(found[0].Remedy, "while the reserve lasts") {
			t.Errorf("with the verdict %v: %+v", verdict, found)
		}
	}
}

func TestOnlyOurCoordinatorsAreAskedForSpace(t *testing.T) {
	for srvr, want := range map[string]bool{
		"Zookeeper version: 3.9.5-understudy, built on\nMode: leader\n": true,
		"This ZooKeeper instance is not currently serving requests\n":   true,
		"Zookeeper version: 3.9.5-293c895a, built on\nMode: leader\n":   false, // it would log a malformed request
	} {
		answers := map[string]string{"srvr": srvr, "disk": "Full: true\nSeconds left: 7\n"}
		dial := func(context.Context, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				word, _ := io.ReadAll(io.LimitReader(theirs, 4))
				_, _ = io.WriteString(theirs, answers[string(word)])
			}()
			return ours, nil
		}
		member := admin.GlanceAtEnsemble(t.Context(), zkclient.Config{Servers: "a:2181", Dial: dial})[0]
		if member.Full != want || want && *member.SecondsLeft != 7 {
			t.Errorf("%q: %+v", srvr, member)
		}
	}
}

func TestARepairWithoutRoomIsNamed(t *testing.T) {
	s := &admin.ClusterState{Topics: []admin.Topic{{Name: "t"}}, Folders: []admin.Folder{{Broker: 1, Topic: "t"}, {Broker: 2, Topic: "t", RepairRoom: 17_500_000}}}
	if found := checkRepairs(s); len(found) != 1 || !strings.Contains(found[0].Problem, "Broker 2 lacks records of t-0") || !strings.Contains(found[0].Problem, "18 MB") {
		t.Errorf("%+v", found)
	}
}

func TestDamageNamesTheWayPastAHole(t *testing.T) {
	s := &admin.ClusterState{Brokers: []int32{1}, Ends: &admin.Ends{Damaged: []string{"t-0"}}}
	if found := checkPartitions(s); len(found) != 1 || !strings.Contains(found[0].Remedy, gapRemedy) {
		t.Errorf("%+v", found)
	}
}

func TestAWrongClockIsNamedOnce(t *testing.T) {
	wrong := admin.DirSpace{Broker: 2}
	wrong.ClockAheadSeconds = -30 * secondsPerDay
	found := checkClocks([]admin.DirSpace{{Broker: 1}, wrong, wrong})
	if len(found) != 1 || !strings.Contains(found[0].Problem, "broker 2 is 30 days behind") {
		t.Error(found)
	}
	wrong.ClockAheadSeconds, wrong.EnsembleAheadSeconds = 0, 30*secondsPerDay
	found = checkClocks([]admin.DirSpace{wrong, wrong})
	if len(found) != 1 || !strings.Contains(found[0].Problem, "coordinator is 30 days ahead") {
		t.Error(found)
	}
	wrong.EnsembleAheadSeconds, wrong.ClockUnconfirmed = 0, true
	found = checkClocks([]admin.DirSpace{wrong, wrong})
	if len(found) != 1 || !strings.Contains(found[0].Problem, "Broker 2 holds retention by age back") {
		t.Error(found)
	}
}

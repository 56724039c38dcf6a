package doctor

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

func TestTiers(t *testing.T) {
	const list = admin.RemoteMetadataTopic
	var s *admin.ClusterState
	var leader, follower *cluster.TierStatus
	off := map[string]kadm.Config{"remote.log.storage.system.enable": {Value: new("false")}}
	for name, test := range map[string]struct {
		change func()
		want   string
	}{
		"healthy": {func() {}, ""},
		"reads fail": {func() {
			leader.Failures = []cluster.TierFailure{{To: "read", Cause: "no bucket", ForMs: 180_000}}
			follower.Failures = []cluster.TierFailure{{To: "read", Cause: "later"}}
		}, `critical: .* read for 3 minutes: t-0 \(brokers 1, 2\). The cause: no bucket.`},
		"a backlog that moves":  {func() { leader.Remote.CopyLagSegments, leader.CopyingForMs = 900, 9000 }, ""},
		"a backlog that stands": {func() { leader.Remote.CopyLagSegments, leader.CopyingForMs = 1, 900_000 }, "warning: .* has not moved .*"},
		"Apache's backlog":      {func() { s.Tiers["t"][0] = admin.Tiers{LocalBytes: 4 << 30, WaitingBytes: -1} }, "note: .* none of which .*"},
		"an unknown backlog": {func() {
			s.Tiers["t"][0] = admin.Tiers{LocalFirst: -1, Uncopied: -1, LocalBytes: 4 << 30, WaitingBytes: -1}
		}, ""},
		"a gap":                {func() { leader.Remote.Gap = []cluster.Offset{3, 7} }, "critical: .* offsets 3 to 6."},
		"a follower is late":   {func() { follower.Remote.Gap = []cluster.Offset{0, 7} }, ""},
		"a follower loads":     {func() { follower.Remote, follower.Unknown = nil, "why" }, "note: .* why."},
		"a leader loads":       {func() { leader.Remote, leader.Unknown = nil, "why" }, "warning: .* why."},
		"ours has no tier":     {func() { follower.Remote, follower.Off = nil, true }, "critical: .* broker 2, .*: t-0."},
		"Apache's has no tier": {func() { s.Folders, s.Settings[2] = nil, off }, "critical: .* broker 2, .*: t-0."},
		"another has no tier":  {func() { s.Settings[3] = off }, "warning: .* broker 3, .*"},
		"no tiered topic":      {func() { s.Settings[3], s.Tiers = off, nil }, ""},
		"a short list":         {func() { s.TierSettings[list]["retention.ms"] = "100" }, "warning: The retention .*"},
		"a long list":          {func() { s.TierSettings[list]["retention.ms"] = "101" }, "note: The retention .*"},
		"a small list":         {func() { s.TierSettings[list]["retention.bytes"] = "9" }, "warning: The retention .*"},
		"a single list":        {func() { s.Topics[0].Partitions[0].Replicas = []int32{1} }, "warning: .* fewer replicas .*"},
	} {
		leader = &cluster.TierStatus{LocalStart: 9, Leads: true, Remote: &cluster.RemoteSize{}}
		follower = &cluster.TierStatus{LocalStart: 9, Remote: &cluster.RemoteSize{}}
		s = &admin.ClusterState{
			Brokers: []int32{1, 2, 3}, Settings: map[int32]map[string]kadm.Config{}, Tiers: map[string]admin.TopicTiers{"t": {{}}},
			Folders:      []admin.Folder{{Broker: 1, Topic: "t", Tier: leader}, {Broker: 2, Topic: "t", Tier: follower}},
			TierSettings: map[string]map[string]string{list: {"retention.ms": "-1"}, "t": {"retention.ms": "100"}},
		}
		for _, topic := range []string{list, "t"} {
			s.Topics = append(s.Topics, admin.Topic{Name: topic, Partitions: []admin.Partition{{Topic: topic, Leader: 1, Replicas: []int32{1, 2}}}})
		}
		test.change()
		if got := texts(checkTiers(s)); !regexp.MustCompile("^" + test.want + "$").MatchString(got) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRemoteBeginningIsNotLost(t *testing.T) {
	const starts, cache, clean = "log-start-offset-checkpoint", "remote-log-index-cache/x", ".kafka_cleanshutdown"
	for name, test := range map[string]struct {
		files map[string]string
		want  string
	}{
		"ours":                      {map[string]string{"t-0/remote-records": ""}, ""},
		"Apache's":                  {map[string]string{starts: "0\n1\nt 0 5\n", cache: "", clean: ""}, "note: .*"},
		"its second directory":      {map[string]string{starts: "0\n1\nt 0 0\n"}, "note: .*"},
		"before its checkpoint":     {map[string]string{cache: ""}, "note: .*"},
		"next to a tiered topic":    {map[string]string{starts: "0\n1\nother 0 0\n", cache: "", clean: ""}, "critical: .*"},
		"after deletion of records": {map[string]string{starts: "0\n1\nt 0 5\n"}, "critical: .*"},
	} {
		dir, files := t.TempDir(), test.files
		files["meta.properties"], files["t-0/00000000000000000020.log"], files["t-0/leader-epoch-checkpoint"] = "", "", "0\n1\n0 0\n"
		for path, text := range files {
			must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o700))
			must.NoError(t, os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600))
		}
		found, err := DiagnoseData(dir, func(_, _ int64) {})
		must.NoError(t, err)
		if got := texts(found); !regexp.MustCompile("^" + test.want + "$").MatchString(got) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRemediesForFullDisksSpareTheArchive(t *testing.T) {
	s := &admin.ClusterState{Tiers: map[string]admin.TopicTiers{"clicks": {}}, Spaces: make([]admin.DirSpace, 3)}
	s.Spaces[0].Full, s.Spaces[1].FewInodes, s.Spaces[2].SecondsLeft = true, true, new(int64(60))
	found := slices.DeleteFunc(Diagnose(s), func(f Finding) bool { return !strings.HasPrefix(f.Problem, "The disk") })
	if len(found) != len(s.Spaces) {
		t.Fatalf("findings: %+v", found)
	}
	for _, f := range found {
		if !regexp.MustCompile(`^These topics are tiered: clicks\. .* store .* local\.retention`).MatchString(f.Remedy) {
			t.Errorf("%s %s", f.Problem, f.Remedy)
		}
	}
}

package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/must"
	"understudy/internal/platform/kafkaversion"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/tools/admin"
)

func TestMigration(t *testing.T) {
	type peers = map[int32]interbroker.Peer
	ours := func(origin kafkaversion.Version) map[int32]*interbroker.WayBack {
		return map[int32]*interbroker.WayBack{3: {Origin: origin, Unreadable: map[interbroker.Format][]string{interbroker.ConsumerGroup: {"__consumer_offsets-7"}}}}
	}
	state := &admin.ClusterState{Settings: map[int32]map[string]kadm.Config{
		1: {"authorizer.class.name": {Value: new("kafka.security.auth.SimpleAclAuthorizer")}, "principal.builder.class": {}},
		2: {"authorizer.class.name": {Value: new("org.example.Authorizer")}},
	}}
	for _, test := range []struct {
		programs admin.Programs
		want     []string
	}{
		{admin.Programs{Apache: peers{1: {Release: 306, Protocol: 208}}}, []string{"can replace one broker at a time."}},
		{admin.Programs{Apache: peers{1: {Release: 304, Protocol: 304}}}, []string{"understudy.hide.kafka4=true"}},
		{admin.Programs{Apache: peers{1: {Release: 306}}}, []string{"could not be read"}},
		{admin.Programs{Apache: peers{1: {Release: 306, Protocol: 204}}}, []string{"raise that key to 3.6"}},
		{admin.Programs{Apache: peers{2: {Ancient: true}}}, []string{interbroker.StopAll, "would not start with it"}},
		{admin.Programs{Apache: peers{1: {Ancient: true}}, Ours: ours(309)}, []string{"critical Broker 1"}},
		{admin.Programs{Others: []int32{1}}, []string{"not in ZooKeeper mode"}},
		{admin.Programs{Ours: ours(303)}, []string{"note A rollback to Apache Kafka 3.3 is not possible"}},
		{admin.Programs{Ours: ours(305)}, nil},
	} {
		found := CheckMigration(state, test.programs)
		if len(found) != len(test.want) {
			t.Fatalf("%v, want %q", found, test.want)
		}
		for i, one := range found {
			if !strings.Contains(fmt.Sprintln(one.Severity, one.Problem, one.Remedy), test.want[i]) {
				t.Errorf("%v, want %q", one, test.want[i])
			}
		}
	}
}

func TestDifferentReasonsAreNotFolded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.properties")
	for _, version := range []string{"2.4", "2.8"} {
		text := "zookeeper.connect=127.0.0.1:1\ninter.broker.protocol.version=" + version + "\nlog.message.format.version=" + version
		must.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		found, err := DiagnoseFile(path)
		must.NoError(t, err)
		if groups := found.Grouped(); len(groups) != len(found) || !strings.Contains(fmt.Sprint(groups), kafkaversion.ProtocolKey+"="+version) {
			t.Errorf("%+v", groups)
		}
		for _, one := range found {
			if strings.HasPrefix(one.Problem, kafkaversion.ProtocolKey) && strings.HasPrefix(one.Remedy, "Remove") {
				t.Errorf("Apache's broker would then raise its protocol: %+v", one)
			}
		}
	}
}

func TestKeysOfKafka2StandInTheWayOfKafka4(t *testing.T) {
	state := &admin.ClusterState{Settings: map[int32]map[string]kadm.Config{1: {"host.name": {Sensitive: true}}}}
	found := settingUsers{brokers: brokersWithObstacles(state)}.findings()
	if len(found) != 1 || found[0].Severity != Warning || !strings.HasPrefix(found[0].Remedy, "Set listeners") {
		t.Errorf("%+v", found)
	}
}

func TestSettingsThatCloseAWay(t *testing.T) {
	state := &admin.ClusterState{Settings: map[int32]map[string]kadm.Config{
		1: {kafkaversion.BrokerFormatKey: {Value: new("0.10.2")}}, 2: {"confluent.tier.feature": {Value: new("true")}},
	}}
	state.Topics = []admin.Topic{{Name: "t", Settings: map[string]string{kafkaversion.TopicFormatKey: "0.9.0"}}}
	for want, programs := range map[string]admin.Programs{
		"log.message.format.version of broker 1, message.format.version of topic t": {Ours: map[int32]*interbroker.WayBack{1: {Origin: 208}}},

		"":          {Ours: map[int32]*interbroker.WayBack{1: {Origin: 300}}},
		"Confluent": {Apache: map[int32]interbroker.Peer{2: {Release: 306, Protocol: 306}}},
	} {
		if got := texts(CheckMigration(state, programs)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

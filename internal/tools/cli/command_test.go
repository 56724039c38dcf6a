package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"understudy"
)

// commandLines are commands with their output. A line that begins with "<" is their input.
const commandLines = `
$ topic create orders -p 2 -r 3 --set retention.ms=60000
Created topic orders.
$ topic create orders
error: Topic 'orders' already exists.
$ topic list
TOPIC   PARTITIONS  REPLICAS  STATE  SETTINGS
orders           2         3  ok     retention.ms=60000
$ __complete broker show 2
2
:4
Completion ended with directive: ShellCompDirectiveNoFileComp
$ broker show 7
error: there is no broker 7
$ topic grow orders 3
Topic orders has 3 partitions.
$ topic show none
error: there is no topic none
$ produce fresh
< a
WARN: there is no topic fresh yet: the first record creates it, if the brokers allow that
$ topic delete fresh none
error: there is no topic none
$ topic delete fresh --dry-run
Topic fresh, partitions: 1, records to delete: up to 1
Would delete: fresh.
$ topic delete fresh
Topic fresh, partitions: 1, records to delete: up to 1
Deleted: fresh.
$ produce lines -k :
< a:1
< b:2
$ consume lines -n 2 -o json --wait 15s
{"topic":"lines","partition":0,"offset":0,"time":"(time)","key":"a","value":"1"}
{"topic":"lines","partition":0,"offset":1,"time":"(time)","key":"b","value":"2"}
$ consume missing
error: there is no topic missing
$ consume lines -p 1
error: topic lines has no partition 1
$ consume lines --to-end --group readers
error: --to-end cannot be used with --group: a member of a group keeps waiting for records; to end it, use --wait or --number
$ consume lines --last 1 --from 1
error: --from cannot be used with --last: --last already says where to begin and where to end
$ consume lines --last 1 --headers
NO_HEADERS	2
$ consume lines --last 9 --format %k=%v
a=1
b=2
$ consume lines --to-end --from 1 -p 0
2
$ consume lines --to-end --from 1h -n 1
1
$ consume lines --wait 1ms --from latest
$ topic show lines
Topic lines, settings: the cluster's defaults

PARTITION  LEADER  REPLICAS  IN-SYNC  FIRST  END
        0       1         1        1      0    2
$ group reset readers --to latest
error: group readers has read nothing yet: name a topic with --topic
$ group reset readers --to 1 --topic lines
Group readers, records to skip unread: up to 1, to read again: up to 0
WARN: there is no group readers yet: the reset creates it
TOPIC  PARTITION  FROM  TO
lines          0     -   1
$ group list
GROUP    STATE
readers  Empty
$ group show readers
Group readers: empty, members: 0, records to read: 1

TOPIC  PARTITION  COMMITTED  END  LAG  READER
lines          0          1    2    1       -
$ group reset readers --to earliest --dry-run -o json
Group readers, records to skip unread: up to 0, to read again: up to 1
[
  {
    "topic": "lines",
    "partition": 0,
    "from": 1,
    "to": 0
  }
]
$ group delete readers none
error: there is no group none
$ group delete readers
Group readers, offsets to delete: lines-0 at 1
Deleted: readers.
$ config set topic/lines cleanup.policy=compact
cleanup.policy: from "delete" to "compact"
WARN: The brokers delete all records but the newest of each key, and all records without a key.
Changed the settings of topic/lines.
$ config show topic/lines
KEY             SOURCE         VALUE
cleanup.policy  dynamic topic  compact
$ config unset topic/lines cleanup.polcy
error: topic/lines has no setting cleanup.polcy
$ config set topic/lines retention.ms=1 retention.ms=-1
error: retention.ms has two values; give it once
$ config unset topic/lines cleanup.policy
cleanup.policy: from "compact" to the default, "delete"
WARN: The brokers may delete 0 (count and time)
Changed the settings of topic/lines.
$ config show lines
error: lines: write topic/NAME, broker/ID or brokers
$ partition elect
The preferred brokers lead already.
$ partition move lines --to 2
TOPIC  PARTITION  FROM  TO
lines          0     1   2
Partitions to move: 1, to copy: (size)
$ __complete topic show or
orders
:4
Completion ended with directive: ShellCompDirectiveNoFileComp
$ __complete znode get /brokers/
/brokers/ids
/brokers/seqid
/brokers/topics
:6
Completion ended with directive: ShellCompDirectiveNoSpace, ShellCompDirectiveNoFileComp
$ znode ls /brokers
[ids, seqid, topics]
$ znode ls /brokers -c other
error: -c belongs before the command: understudy znode -c other ls /brokers
$ znode create -c /box
Created /box
$ znode set -v 7 /brokers/topics/lines x
error: version No is not valid : /brokers/topics/lines
$ znode set /box two words
error: "words" is a word too many: write set path data [-s] [-v version] [-b]
$ znode --dry-run deleteall /box
Znodes to delete: 1 (/box)
$ znode -o json ls /box
[]
$ topic delete lines --cluster=
error: invalid argument "" for "-c, --cluster" flag: it is empty; give a value, or leave the flag out
$ group reset readers --to earliest --to latest
error: invalid argument "latest" for "--to" flag: the flag has the value "earliest" already; give it once
$ topic delete lines
Topic lines, partitions: 1, records to delete: up to 2
Deleted: lines.
$ doctor
NOTE      There is one coordinator. Without it, no partition can get a new leader.
          → Run three, on different machines.
`

// TestCommands runs the commands on a cluster in this process, which they find by a profile.
func TestCommands(t *testing.T) {
	longtest.Slow(t)
	cluster, err := understudy.Start(t.Context(), understudy.Config{
		Data: t.TempDir(), Brokers: 3, Properties: map[string]string{"offsets.topic.num.partitions": "1"},
	})
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := cluster.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	for _, variable := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(variable, t.TempDir())
	}
	dir, err := os.UserConfigDir()
	must.NoError(t, err)
	if err := os.MkdirAll(filepath.Join(dir, "understudy"), 0o755); err != nil {
		t.Fatal(err)
	}
	profile := "bootstrap.servers=" + strings.Join(cluster.Kafka(), ",") + "\n"
	if err := os.WriteFile(filepath.Join(dir, "understudy", "test.properties"), []byte(profile), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv(clusterVariable, "test")

	assignment := admin.TopicSpec{Name: "lines", Assignment: [][]int32{{1}}}
	to, err := admin.ConnectionTo("test")
	must.NoError(t, err)
	client, err := to.Connect(os.Stderr)
	must.NoError(t, err)
	defer client.Close()
	for _, step := range strings.Split(strings.TrimPrefix(commandLines, "\n$ "), "\n$ ") {
		command, rest, _ := strings.Cut(step, "\n")
		var input, want strings.Builder
		for line := range strings.Lines(rest) {
			if text, isInput := strings.CutPrefix(line, "< "); isInput {
				input.WriteString(text)
			} else {
				want.WriteString(line)
			}
		}
		if strings.HasPrefix(command, "produce lines") {
			if err := admin.CreateTopic(t.Context(), client, assignment); err != nil {
				t.Fatal(err)
			}
		}
		// Each broker learns of a change at another time, so the next command can be too early.
		for began := time.Now(); ; {
			got := runCommand(t, command, input.String())
			if strings.TrimSpace(got) == strings.TrimSpace(want.String()) {
				break
			}
			if time.Since(began) > admin.RequestTimeout {
				t.Fatalf("understudy %s\ngot:\n%s\nwant:\n%s", command, got, want.String())
			}
		}
	}
}

var (
	timeInJSON = regexp.MustCompile(`"time":"[^"]*"`)
	expiring   = regexp.MustCompile(`of \d+ records now: .*`)
	copied     = regexp.MustCompile(`to copy: .*`)
)

func runCommand(t *testing.T, line, input string) string {
	var output bytes.Buffer
	root := &cobra.Command{Use: "understudy", SilenceUsage: true, SilenceErrors: true}
	broker := &cobra.Command{Use: "broker"}
	broker.AddCommand(BrokerCommands()...)
	root.AddCommand(append(Commands(), broker)...)
	root.SetArgs(strings.Fields(line))
	root.SetIn(strings.NewReader(input))
	root.SetOut(&output)
	root.SetErr(&output)
	if err := root.ExecuteContext(t.Context()); err != nil {
		output.WriteString("error: " + err.Error())
	}
	text := expiring.ReplaceAllString(output.String(), "(count and time)")
	return copied.ReplaceAllString(timeInJSON.ReplaceAllString(text, `"time":"(time)"`), "to copy: (size)")
}

func TestShownBrokers(t *testing.T) {
	version := "3.9-IV0"
	state := &admin.ClusterState{
		Controller: 2,
		Metadata:   kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1, Host: "a", Port: 9092}, {NodeID: 2, Host: "b", Port: 9092}}},
		Settings:   map[int32]map[string]kadm.Config{1: {"inter.broker.protocol.version": {Value: &version}}},
		Topics: []admin.Topic{{Partitions: []admin.Partition{
			{Leader: 1, Replicas: []int32{1, 2}}, {Leader: 1, Replicas: []int32{3, 1}}, {Leader: -1, Replicas: []int32{3}},
		}}},
	}
	want := []shownBroker{
		{ID: 1, Address: "a:9092", Protocol: version, State: "running", Leads: 2, Replicas: 2, Version: "0.2.0"},
		{ID: 2, Address: "b:9092", State: "controller", Replicas: 1, Version: "unknown"},
		{ID: 3, State: "down", Replicas: 2, Version: "unknown"},
	}
	got := shownBrokers(state, map[int32]string{1: "0.2.0"})
	if len(got) != len(want) {
		t.Fatalf("got %d brokers", len(got))
	}
	for i := range want {
		if *got[i] != want[i] {
			t.Errorf("got %+v, want %+v", *got[i], want[i])
		}
	}
}

func TestShownVersionOfAMember(t *testing.T) {
	for want, member := range map[string]admin.MemberState{
		"0.2.0":           {Version: "3.9.5-understudy", Release: "0.2.0"},
		"unknown":         {Version: "3.9.5-understudy"},
		"ZooKeeper 3.8.4": {Version: "3.8.4-9316c2a7a97e1666d8f4593f34dd6fc36ecc436c"},
	} {
		if got := member.ShownVersion(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestShownMembers(t *testing.T) {
	texts, leader := shownMembers([]admin.MemberState{
		{Address: "a:1", Reached: true, Serving: true, Mode: "follower"}, {Address: "b:1", Reached: true, Serving: true, Mode: "leader"},
		{Address: "c:1"}, {Address: "d:1", Reached: true}, {Address: "e:1", Reached: true, Foreign: true},
	})
	if want := "a:1, b:1 (leader), c:1 (does not answer), d:1 (does not serve), e:1"; strings.Join(texts, ", ") != want || leader != "b:1" {
		t.Errorf("got %q and %s", texts, leader)
	}
}

func TestHighlight(t *testing.T) {
	device := "/dev/zero" // a character device, too
	if runtime.GOOS == "windows" {
		device = os.DevNull
	}
	terminal, err := os.Open(device)
	must.NoError(t, err)
	defer terminal.Close()
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	const text = "t  1 without leader"
	if got := Highlight(terminal, text); got != "t  1 "+red+"without leader"+uncoloured && runtime.GOOS != "windows" {
		t.Errorf("on a terminal: %q", got)
	}
	if got := Highlight(&bytes.Buffer{}, text); got != text {
		t.Errorf("in a pipe: %q", got)
	}
	t.Setenv("NO_COLOR", "1")
	if got := Highlight(terminal, text); got != text {
		t.Errorf("with NO_COLOR: %q", got)
	}
}

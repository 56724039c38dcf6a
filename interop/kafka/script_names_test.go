package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// toolCall is a command line for one of Kafka's tools. In the arguments, which spaces separate, $DIR
// is a directory with files.
type toolCall struct {
	tool, args string
	input      string
	until      string // if not "", Apache's tool is called until it prints this
	// words: compare only words. Apache's tool leaves out ends of lines here, since version 3.9.
	words    bool
	anyOrder bool // Apache's tool prints the lines in the order of a hash table
}

const (
	topicsTool   = "kafka-topics"
	configsTool  = "kafka-configs"
	groupsTool   = "kafka-consumer-groups"
	producerTool = "kafka-console-producer"
	consumerTool = "kafka-console-consumer"
	electionTool = "kafka-leader-election"
	reassignTool = "kafka-reassign-partitions"
	aclsTool     = "kafka-acls"

	offsetsTool       = "kafka-get-offsets"
	deleteRecordsTool = "kafka-delete-records"
	logDirsTool       = "kafka-log-dirs"
	apiVersionsTool   = "kafka-broker-api-versions"
)

// toolCalls are the calls that run books have, in an order in which they work.
var toolCalls = []toolCall{
	{tool: topicsTool, args: "--create --topic orders --replica-assignment 1:2,2:3,3:1 --config retention.ms=3600000 --config cleanup.policy=compact"},
	{tool: topicsTool, args: "--create --topic orders --partitions 3"},
	{tool: topicsTool, args: "--create --topic orders --partitions 3 --if-not-exists"},
	{tool: topicsTool, args: "--create --topic lines --replica-assignment 1:2:3"},
	{tool: topicsTool, args: "--create --topic under_score --partitions 2 --replication-factor 3"},
	{tool: topicsTool, args: "--create --topic bad --partitions 1 --replication-factor 4"},
	{tool: topicsTool, args: "--list"},
	{tool: topicsTool, args: "--list --exclude-internal --topic l.*"},
	{tool: topicsTool, args: "--alter --topic orders --partitions 4 --replica-assignment 1:2,2:3,3:1,1:3"},
	{tool: topicsTool, args: "--alter --topic orders --partitions 2"},
	{tool: topicsTool, args: "--describe --topic orders"},
	{tool: topicsTool, args: "--describe --topic orders,lines"},
	{tool: topicsTool, args: "--describe --topic missing"},
	{tool: topicsTool, args: "--describe --topics-with-overrides"},
	{tool: topicsTool, args: "--describe --under-replicated-partitions"},
	{tool: topicsTool, args: "--describe --at-min-isr-partitions --topic orders"},
	{tool: topicsTool, args: "--describe --list"},

	{tool: configsTool, args: "--alter --entity-type topics --entity-name orders --add-config min.insync.replicas=2,cleanup.policy=[delete,compact]"},
	{tool: configsTool, args: "--describe --entity-type topics --entity-name orders"},
	{tool: configsTool, args: "--describe --topic orders --all"},
	{tool: configsTool, args: "--alter --entity-type topics --entity-name orders --delete-config min.insync.replicas"},
	{tool: configsTool, args: "--alter --entity-type brokers --entity-default --add-config log.cleaner.threads=2"},
	{tool: configsTool, args: "--alter --broker 1 --add-config log.cleaner.threads=1"},
	{tool: configsTool, args: "--describe --entity-type brokers"},
	{tool: configsTool, args: "--alter --entity-type users --entity-name alice --add-config SCRAM-SHA-256=[iterations=8192,password=secret]"},
	{tool: configsTool, args: "--alter --entity-type users --entity-name alice --add-config producer_byte_rate=500000,consumer_byte_rate=20000000"},
	{tool: configsTool, args: "--alter --entity-type users --entity-name alice --entity-type clients --entity-default --add-config request_percentage=12.5"},
	{tool: configsTool, args: "--alter --ip-defaults --add-config connection_creation_rate=10"},
	{tool: configsTool, args: "--describe --entity-type users --entity-name alice"},
	{tool: configsTool, args: "--describe --entity-type users --entity-type clients"},
	{tool: configsTool, args: "--describe --entity-type ips"},
	{tool: configsTool, args: "--describe --entity-type users --entity-name nobody"},
	{tool: configsTool, args: "--alter --entity-type users --entity-name alice --delete-config producer_byte_rate"},
	{tool: configsTool, args: "--alter --entity-type users --entity-name alice --delete-config producer_byte_rate"},
	{tool: configsTool, args: "--describe --entity-type users"},

	{tool: producerTool, args: "--topic lines --property parse.key=true --property key.separator=:", input: "a:one\nb:two\nc:\n"},
	{tool: producerTool, args: "--topic lines --sync --compression-codec lz4 --property parse.headers=true --property null.marker=NULL", input: "h:1,i:NULL\tthree\nNULL\tNULL\n"},
	{tool: producerTool, args: "--topic lines --property parse.key=true", input: "no separator\n"},
	{tool: consumerTool, args: "--topic lines --from-beginning --max-messages 3 --group readers"},
	{tool: consumerTool, args: "--topic lines --partition 0 --offset 1 --max-messages 4 --property print.timestamp=true --property print.partition=true" +
		" --property print.offset=true --property print.headers=true --property print.key=true --property key.separator=| --property null.literal=nothing"},
	{tool: consumerTool, args: "--topic lines --partition 0 --offset latest --timeout-ms 100"},

	{tool: offsetsTool, args: "--topic-partitions lines,under_score:1-"},
	{tool: offsetsTool, args: "--topic lines --partitions 0 --time earliest"},
	{tool: offsetsTool, args: "--topic missing"},
	{tool: deleteRecordsTool, args: "--offset-json-file $DIR/deletions.json"},
	{tool: logDirsTool, args: "--describe --topic-list missing"},
	{tool: logDirsTool, args: "--describe --broker-list 1,9"},
	{tool: apiVersionsTool, anyOrder: true},

	{tool: groupsTool, args: "--list"},
	{tool: groupsTool, args: "--list --state"},
	{tool: groupsTool, args: "--describe --group readers", words: true},
	{tool: groupsTool, args: "--describe --group readers --members"},
	{tool: groupsTool, args: "--describe --group readers --state"},
	{tool: groupsTool, args: "--describe --group missing"},
	{tool: groupsTool, args: "--reset-offsets --group readers --topic lines --to-earliest --dry-run", words: true},
	{tool: groupsTool, args: "--reset-offsets --group readers --all-topics --shift-by -1 --execute", words: true},
	{tool: groupsTool, args: "--reset-offsets --group readers --topic lines:0 --to-offset 100 --export"},
	{tool: groupsTool, args: "--delete-offsets --group readers --topic lines", words: true},
	{tool: groupsTool, args: "--delete --group readers"},
	{tool: groupsTool, args: "--delete --group readers"},
	{tool: consumerTool, args: "--topic lines --from-beginning --max-messages 5"}, // Apache's tool makes a group for this

	{tool: electionTool, args: "--election-type preferred --topic orders --partition 0"},
	{tool: electionTool, args: "--election-type PREFERRED --path-to-json-file $DIR/partitions.json"},
	{tool: electionTool, args: "--election-type preferred --topic missing --partition 0"},
	{tool: electionTool, args: "--topic orders --partition 0"},

	{tool: reassignTool, args: "--generate --topics-to-move-json-file $DIR/topics.json --broker-list 1,2,3"},
	{tool: reassignTool, args: "--execute --reassignment-json-file $DIR/moves.json --throttle 10000000"},
	{tool: reassignTool, args: "--verify --reassignment-json-file $DIR/moves.json", until: "orders-1 is completed"},
	{tool: reassignTool, args: "--cancel --reassignment-json-file $DIR/moves.json"},
	{tool: reassignTool, args: "--list"},
	{tool: reassignTool, args: "--execute --reassignment-json-file $DIR/unknown.json"},
	{tool: reassignTool, args: "--execute"},

	{tool: topicsTool, args: "--delete --topic orders"},
	{tool: topicsTool, args: "--delete --topic orders"},
	{tool: topicsTool, args: "--delete --topic orders --if-exists"},
}

// aclCalls need a cluster with an authorizer.
var aclCalls = []toolCall{
	{tool: aclsTool, args: "--add --allow-principal User:CN=alice --producer --topic songs", anyOrder: true},
	{tool: aclsTool, args: "--add --allow-principal User:bob --allow-principal User:eve --consumer --topic songs --group choir --allow-host 10.0.0.1", anyOrder: true},
	{tool: aclsTool, args: "--add --allow-principal User:bob --producer --idempotent --topic songs --transactional-id t", anyOrder: true},
	{tool: aclsTool, args: "--add --deny-principal User:eve --operation Write --operation DescribeConfigs --topic so --resource-pattern-type prefixed", anyOrder: true},
	{tool: aclsTool, args: "--add --allow-principal User:* --cluster", anyOrder: true},
	{tool: aclsTool, args: "--list", anyOrder: true},
	{tool: aclsTool, args: "--list --topic songs", anyOrder: true},
	{tool: aclsTool, args: "--list --topic songs --resource-pattern-type match --principal User:eve", anyOrder: true},
	{tool: aclsTool, args: "--list --group missing"},
	{tool: aclsTool, args: "--remove --allow-principal User:bob --operation Describe --topic songs --force"},
	{tool: aclsTool, args: "--remove --topic so --resource-pattern-type prefixed --force"},
	{tool: aclsTool, args: "--remove --cluster --force"},
	{tool: aclsTool, args: "--list", anyOrder: true},
	{tool: aclsTool, args: "--add --allow-principal bob --topic songs"},
	{tool: aclsTool, args: "--list --add"},
}

var toolFiles = map[string]string{
	"topics.json":     `{"topics":[{"topic":"orders"}],"version":1}`,
	"partitions.json": `{"partitions":[{"topic":"orders","partition":1},{"topic":"lines","partition":0}]}`,
	"moves.json":      `{"version":1,"partitions":[{"topic":"orders","partition":1,"replicas":[3,1]}]}`,
	"deletions.json":  `{"version":1,"partitions":[{"topic":"under_score","partition":0,"offset":0},{"topic":"under_score","partition":1,"offset":9}]}`,
	"unknown.json":    `{"version":1,"partitions":[{"topic":"orders","partition":1,"replicas":[9]}]}`,
}

// TestScriptNames runs what run books have.
func TestScriptNames(t *testing.T) {
	longtest.Require(t)
	var servers [2]string
	for i := range servers {
		cluster, err := startCluster(harness.Limited(t), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cluster.Kill)
		servers[i] = cluster.Field("kafka")
	}
	sameOutput(t, toolCalls, servers)
}

// TestScriptNamesForACLs changes access control lists.
func TestScriptNamesForACLs(t *testing.T) {
	longtest.Require(t)
	var servers [2]string
	for i := range servers {
		f := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: 1, BrokerProperties: map[string]string{
			"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS",
		}})
		servers[i] = f.Bootstrap()[0]
	}
	sameOutput(t, aclCalls, servers)
}

// sameOutput runs command lines with Apache's tools and with understudy's under the same names. Each
// side has a cluster of its own. Output and exit statuses must be the same.
func sameOutput(t *testing.T, calls []toolCall, servers [2]string) {
	t.Helper()
	apache := foreign.StartTools(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*harness.MaxWait) // for all calls together
	defer cancel()
	files := t.TempDir()
	for name, text := range toolFiles {
		harness.WriteFile(t, files, name, text)
	}
	arguments := func(call toolCall, servers string) []string {
		return strings.Fields("--bootstrap-server " + servers + " " + strings.ReplaceAll(call.args, "$DIR", files))
	}

	links := t.TempDir()
	harness.Output(t, exec.CommandContext(ctx, program, "tool", "link", links))
	for _, call := range calls {
		status, text, _ := apache.Run(t,
			foreign.ToolCall{Tool: call.tool, Args: arguments(call, servers[0]), Input: call.input, Until: call.until})
		show := func(text, servers string, status int) string {
			text = normalized(text, servers)
			if call.words {
				text = strings.Join(strings.Fields(text), " ")
			}
			if call.anyOrder {
				lines := strings.Split(text, "\n")
				for i, line := range lines {
					lines[i] = strings.TrimSpace(line) // the last one ends with a space
				}
				slices.Sort(lines)
				text = strings.Join(lines, "\n")
			}
			return fmt.Sprintf("%s(exit status %d)", text, status)
		}
		want := show(text, servers[0], status)
		// Each broker learns of a change at another time, so the next call can be too early.
		for began := time.Now(); ; {
			ours, status, stderr := runTool(ctx, t, filepath.Join(links, call.tool+".sh"), call.input, arguments(call, servers[1]))
			got := show(ours, servers[1], status)
			if got == want {
				break
			}
			if time.Since(began) > 20*time.Second {
				t.Errorf("%s %s\nApache's tool:\n%s\nours:\n%s\n%s", call.tool, call.args, want, got, stderr)
				break
			}
		}
	}
}

// runTool returns stdout, the exit status and stderr of a call.
func runTool(ctx context.Context, t *testing.T, path, input string, arguments []string) (string, int, string) {
	command := exec.CommandContext(ctx, path, arguments...)
	var stdout, stderr bytes.Buffer
	command.Stdin, command.Stdout, command.Stderr = strings.NewReader(input), &stdout, &stderr
	if err := command.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return stdout.String(), command.ProcessState.ExitCode(), stderr.String()
}

var (
	stackTrace = regexp.MustCompile(`(?m)^((\tat |\t\.\.\. |Caused by: |[a-z]+\.[\w.]+(Exception|Error)\b).*\n)+\n?`)
	varying    = []struct{ pattern, replacement string }{
		{`TopicId: \S+`, "TopicId: (id)"},
		{`"logDir":"[^"]*"`, `"logDir":"(path)"`},
		{`CreateTime:\d+`, "CreateTime:(time)"},
		{`\(broker \d\) +\(\d\)`, "(coordinator)"},
		{`(?s)(Proposed partition reassignment configuration\n).*`, "$1(random)\n"},
	}
)

// normalized removes values that differ between clusters, and the traces of Java programs.
func normalized(text, servers string) string {
	for i, server := range strings.Split(servers, ",") {
		text = strings.ReplaceAll(text, server, fmt.Sprintf("(broker %d)", i+1))
	}
	for _, v := range varying {
		text = regexp.MustCompile(v.pattern).ReplaceAllString(text, v.replacement)
	}
	return stackTrace.ReplaceAllString(text, "")
}

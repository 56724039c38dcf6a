package tools

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
)

// call runs a tool against a broker. In the line, ” is an empty word, and a word that begins with { or @ is replaced
// by a file that has the word, without the @.
func call(t *testing.T, broker, line string) (output string, status int) {
	t.Helper()
	words := strings.Fields(line)
	for i, word := range words {
		switch {
		case word == "''":
			words[i] = ""
		case word[0] == '{' || word[0] == '@':
			words[i] = filepath.Join(t.TempDir(), "input")
			if err := os.WriteFile(words[i], []byte(strings.TrimPrefix(word, "@")), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	var out bytes.Buffer
	args := append([]string{"--bootstrap-server", broker}, words[1:]...)
	status = Find(words[0]).Run(t.Context(), args, Terminal{In: strings.NewReader(""), Out: &out, Err: &out})
	return out.String(), status
}

// expect runs a tool, and checks its status and a part of its output.
func expect(t *testing.T, broker, line string, status int, part string) {
	t.Helper()
	if output, got := call(t, broker, line); got != status || !strings.Contains(output, part) {
		t.Errorf("%s\ngot status %d and:\n%s\nwant status %d and %q", line, got, output, status, part)
	}
}

// TestBadInputChangesNothing gives the tools empty, missing, repeated and mistyped input.
func TestBadInputChangesNothing(t *testing.T) {
	broker := startBroker(t)
	client, err := admin.Connection{Servers: broker}.Connect(t.Output())
	must.NoError(t, err)
	defer client.Close()
	for _, name := range []string{"a", "b"} {
		if err := admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: name, Partitions: 2}); err != nil {
			t.Fatal(err)
		}
	}
	before, _ := call(t, broker, "kafka-topics --describe")
	const move, elect = "kafka-reassign-partitions --execute --reassignment-json-file ", "kafka-leader-election --election-type preferred "
	for _, c := range []struct {
		line   string
		status int
		output string
	}{
		{"kafka-topics --delete --topic ''", 0, "matches no topic"},
		{"kafka-topics --alter --topic '' --partitions 9", 0, "matches no topic"},
		{`kafka-topics --delete --topic ""`, 1, "does not exist"},
		{"kafka-topics --delete --topic x)|(.*", 1, "invalid regex"},
		{"kafka-topics --delete --topic a --topic b", 1, "multiple arguments for option topic"},
		{"kafka-topics --delete=false --topic a", 1, "takes no argument"},
		{"kafka-topics --delete --topic a --command-config ''", 1, "name of a file"},
		{"kafka-topics --alter --topic a --partitions 4294967299", 1, "Cannot parse"},
		{"kafka-topics --list --topic (?!a).*", 0, "b\n"},
		{"kafka-get-offsets --topic ''", 1, "Could not match"},
		{"kafka-get-offsets --time ''", 1, "Malformed"},
		{"kafka-configs --alter --topic a --add-config segment.ms=99999999 --add-config retention.ms=-1", 1, "multiple arguments"},
		{"kafka-configs --alter --topic a --add-config-file ''", 1, "name of a file"},
		{"kafka-configs --alter --broker '' --add-config log.cleaner.threads=2", 1, "entity name is empty"},
		{"kafka-configs --alter --entity-type users --entity-name '' --add-config producer_byte_rate=1", 1, "entity name is empty"},
		{"kafka-consumer-groups --delete --group g --dry-run", 1, "no preview"},
		{"kafka-consumer-groups --delete --all-groups --from-file @g", 1, "--from-file is only for --reset-offsets"},
		{"kafka-consumer-groups --delete-offsets --group g --topic a --to-offset 3", 1, "--to-offset is only for --reset-offsets"},
		{"kafka-consumer-groups --delete-offsets --group g --topic a --export", 1, "--export is only for --reset-offsets"},
		{"kafka-acls --add --topic a --allow-principal User:x --deny-host 127.0.0.1", 1, "without --deny-principal"},
		{"kafka-acls --add --topic a --deny-principal User:x --allow-host 127.0.0.1", 1, "without --allow-principal"},
		{"kafka-consumer-groups --reset-offsets --group g --topic a --all-topics --to-latest --execute", 1, "contradict"},
		{"kafka-console-producer --topic a --request-required-acks ''", 1, "use all, -1, 1 or 0"},
		{elect + "--topic a --partition 4294967296", 1, "Cannot parse"},
		{elect + `--path-to-json-file {"partitions":[{"topic":"a","partiton":1}]}`, 1, "No such field exists: `partition`"},
		{move + `{"partitions":[{"topic":"a","partiton":1,"replicas":[1]}]}`, 1, "No such field exists: `partition`"},
		{move + `{"partitions":[{"topic":"a","Partition":1,"replicas":[1]}]}`, 1, "No such field exists: `partition`"},
		{move + `{"partitions":[{"topic":"a","partition":null,"replicas":[1]}]}`, 1, "received null"},
		{move + `{"partitions":[{"topic":"a","partition":1,"replicas":[1,null]}]}`, 1, "received null"},
		{move + `{"partitions":[{"topic":"a","partition":1,"replicas":[1],"log_dirs":[]}]}`, 1, "Size of replicas"},
		{move + "@", 1, "is empty"},
		{`kafka-delete-records --offset-json-file {"partitions":[{"topic":"a","partition":0,"Offset":-1}]}`, 1, "No such field"},
	} {
		expect(t, broker, c.line, c.status, c.output)
	}
	if output, status := call(t, broker, elect+`--path-to-json-file {"partitions":[]}`); output != "" || status != 0 {
		t.Errorf("an election for no partitions: status %d and %q", status, output)
	}
	if after, _ := call(t, broker, "kafka-topics --describe"); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

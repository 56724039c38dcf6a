package tools

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
)

func logDirsTool() *Tool {
	return &Tool{
		Name: "kafka-log-dirs", About: "Show what the log directories of brokers have, as JSON.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"describe", noValue, "Show the directories; the tool does nothing else.", ""},
			{"topic-list", textValue, "Only these topics: a,b.", ""},
			{"broker-list", textValue, "Only these brokers: 1,2.", ""},
		},
		run: runLogDirs,
	}
}

// The order of the fields is that of Apache's tool.
type logDirReplica struct {
	Partition string `json:"partition"`
	Size      int64  `json:"size"`
	OffsetLag int64  `json:"offsetLag"`
	IsFuture  bool   `json:"isFuture"`
}

type logDir struct {
	Partitions []logDirReplica `json:"partitions"`
	Error      *string         `json:"error"` // a Java class
	LogDir     string          `json:"logDir"`
}

type brokerLogDirs struct {
	Broker  int32    `json:"broker"`
	LogDirs []logDir `json:"logDirs"`
}

func runLogDirs(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := args.require("bootstrap-server", "describe"); err != nil {
		return err
	}
	words := func(name string) []string {
		return strings.FieldsFunc(args.text(name), func(r rune) bool { return r == ',' })
	}
	var asked []int32
	if names := words("broker-list"); len(names) > 0 {
		var err error
		if asked, err = parseIDs(strings.Join(names, ","), ","); err != nil {
			return err
		}
		slices.Sort(asked)
		asked = slices.Compact(asked)
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	brokers, err := client.ListBrokers(ctx)
	if err != nil {
		return err
	}
	existing := brokers.NodeIDs()
	missing := slices.DeleteFunc(slices.Clone(asked), func(id int32) bool { return slices.Contains(existing, id) })
	if len(missing) > 0 {
		return fmt.Errorf("ERROR: The given brokers do not exist from --broker-list: %s. Current existent brokers: %s", admin.Join(missing, ","), admin.Join(existing, ","))
	}
	if len(asked) == 0 {
		asked = existing
	}
	fmt.Fprintln(terminal.Out, "Querying brokers for log directories information")
	shown := struct {
		Brokers []brokerLogDirs `json:"brokers"`
		Version int             `json:"version"`
	}{[]brokerLogDirs{}, 1}
	for _, id := range asked {
		described, err := client.DescribeBrokerLogDirs(ctx, id, nil)
		if err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
		shown.Brokers = append(shown.Brokers, brokerLogDirs{id, logDirsOf(described, words("topic-list"))})
	}
	fmt.Fprintf(terminal.Out, "Received log directory information from brokers %s\n", admin.Join(asked, ","))
	return json.NewEncoder(terminal.Out).Encode(shown)
}

func logDirsOf(described kadm.DescribedLogDirs, topics []string) []logDir {
	dirs := []logDir{}
	for _, d := range described.Sorted() {
		dir := logDir{[]logDirReplica{}, nil, d.Dir}
		if d.Err != nil {
			class, _, _ := strings.Cut(javaError(admin.Refused(d.Err, "")), ":")
			dir.Error = &class
		}
		replicas := d.Topics.Sorted()
		if len(topics) > 0 {
			replicas = slices.DeleteFunc(replicas, func(p kadm.DescribedLogDirPartition) bool { return !slices.Contains(topics, p.Topic) })
		}
		hashOrder(replicas, 16, func(p kadm.DescribedLogDirPartition) int32 { return hashPartition(p.Topic, p.Partition) })
		for _, p := range replicas {
			dir.Partitions = append(dir.Partitions, logDirReplica{fmt.Sprintf("%s-%d", p.Topic, p.Partition), p.Size, p.OffsetLag, p.IsFuture})
		}
		dirs = append(dirs, dir)
	}
	hashOrder(dirs, 16, func(d logDir) int32 { return hashText(d.LogDir) })
	return dirs
}

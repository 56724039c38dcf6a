package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"understudy/internal/tools/cli/tools"
)

// People who know Kafka's tools or kcat type their words. These get a hint, and are not accepted: a second spelling
// would have to be kept forever, and many have another meaning here.

// wordHabits are the words that people try for a command. Plurals and misspellings need no row.
var wordHabits = map[string]string{
	"show":        "describe get info status details",
	"list":        "ls",
	"create":      "add new",
	"delete":      "remove rm del drop",
	"grow":        "alter add-partitions",
	"set":         "alter add-config",
	"unset":       "delete-config delete remove",
	"reset":       "reset-offsets seek",
	"status":      "describe show",
	"elect":       "leader-election election",
	"move":        "reassign",
	"group":       "consumer-group consumer-groups",
	"partition":   "reassign-partitions leader-election",
	"consume":     "console-consumer read tail",
	"produce":     "console-producer write send",
	"cluster":     "describe status info metadata",
	"znode":       "zookeeper zk zkcli zookeeper-shell",
	"coordinator": "zookeeper-server-start",
	"broker":      "server-start",
}

// serverHabits are the flags that people try for the addresses of servers.
const serverHabits = "bootstrap-server bootstrap-servers bootstrap broker-list brokers broker servers server zookeeper b"

// flagHabits are the flags that people try. A row applies to a command if it has the flag that the advice begins with,
// or if the advice names a word of its usage line, such as TOPIC.
var flagHabits = []struct{ tried, instead string }{
	{serverHabits, "--cluster HOST:PORT"},
	{serverHabits, "HOST:PORT"},
	{"bootstrap-server listeners port", "--kafka HOST:PORT"},
	{"command-config consumer.config producer.config consumer-property producer-property F X", "--cluster FILE, with the client properties in that file"},
	{"from-beginning beginning", "--from earliest, which is the default"},
	{"offset", "--from OFFSET"},
	{"max-messages count", "--number N"},
	{"timeout-ms timeout", "--wait DURATION, such as 2s"},
	{"exit e", "--to-end"},
	{"isolation-level", "--committed"},
	{"group-id consumer-group G", "--group GROUP"},
	{"property formatter print-key", "--format FORM, or --verbose"},
	{"property key-separator K", "--key SEPARATOR"},
	{"replication-factor", "--replicas N"},
	{"num-partitions", "--partitions N"},
	{"config", "--set KEY=VALUE"},
	{"to-earliest", "--to earliest"},
	{"to-latest", "--to latest"},
	{"to-offset", "--to OFFSET"},
	{"to-datetime", "--to TIME, such as 2026-12-17T13:00:00Z"},
	{"by-duration", "--to DURATION, such as 90m"},
	{"execute", "--dry-run for a preview; without it, the command makes the change"},
	{"json format", "--output json"},
	{"topic t", "TOPIC"},
	{"group g", "GROUP"},
	{"partitions", "PARTITIONS"},
	{"entity-type entity-name topic broker", "RESOURCE"},
	{"add-config", "KEY=VALUE"},
	{"delete-config", "KEY"},
}

// counterparts are Apache's tools, by the command that does the same.
var counterparts = map[string]string{
	"topic": "kafka-topics", "group": "kafka-consumer-groups", "config": "kafka-configs",
	"consume": "kafka-console-consumer", "produce": "kafka-console-producer",
}

func hasWord(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

// unknownCommand returns the error for a word that is no command below cmd.
func unknownCommand(cmd *cobra.Command, word string) error {
	hint := ""
	if meant := meantCommands(cmd, word); len(meant) > 0 {
		hint = `; did you mean "` + strings.Join(meant, `" or "`) + `"?`
	}
	return fmt.Errorf("unknown command %q for %q%s", word, cmd.CommandPath(), hint)
}

func meantCommands(cmd *cobra.Command, word string) []string {
	if tool := tools.Find(word); tool != nil {
		return []string{cmd.Root().Name() + " tool " + tool.Name}
	}
	if meant := commandsFor(cmd, word); len(meant) > 0 {
		return meant
	}
	if cmd.HasParent() && (hasWord(wordHabits[cmd.Name()], word) || cmd.Name() == "cluster" && word == "show") {
		return []string{cmd.CommandPath()}
	}
	var meant []string
	cmd.SuggestionsMinimumDistance = 2 // cobra's default for the first word
	for _, name := range cmd.SuggestionsFor(word) {
		meant = append(meant, cmd.CommandPath()+" "+name)
	}
	if tool := tools.Find("kafka-" + word); tool != nil && len(meant) == 0 {
		return []string{cmd.Root().Name() + " tool " + tool.Name}
	}
	return meant
}

// commandsFor returns the commands below cmd that a word is a name, a plural or a habit for.
func commandsFor(cmd *cobra.Command, word string) (paths []string) {
	for _, below := range cmd.Commands() {
		if name := below.Name(); word == name || word == name+"s" || hasWord(wordHabits[name], word) {
			paths = append(paths, below.CommandPath())
		}
	}
	return paths
}

// explainFlagError adds a hint to the error for an unknown flag.
func explainFlagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 { // the flags of the command that was meant
		return unknownCommand(cmd, words[0])
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	if hint := flagHint(cmd, unknown.GetSpecifiedName()); hint != "" {
		err = fmt.Errorf("%w; %s", err, hint)
	}
	for above := cmd; above.HasParent(); above = above.Parent() {
		if tool := counterparts[above.Name()]; tool != "" && unknown.GetSpecifiedShortnames() == "" {
			return fmt.Errorf(`%w; Kafka's own options work with "%s tool %s"`, err, cmd.Root().Name(), tool)
		}
	}
	return err
}

func flagHint(cmd *cobra.Command, tried string) string {
	if meant := commandsFor(cmd, tried); len(meant) > 0 { // such as kafka-topics --list
		return `use "` + strings.Join(meant, `" or "`) + `"`
	}
	for _, habit := range flagHabits {
		first, _, _ := strings.Cut(habit.instead, " ")
		name, isFlag := strings.CutPrefix(first, "--")
		switch {
		case !hasWord(habit.tried, tried):
		case isFlag && cmd.Flag(name) != nil:
			return "use " + habit.instead
		case !isFlag && hasWord(strings.NewReplacer("[", "", "]", "", "…", "", ",", " ").Replace(cmd.Use), first):
			return fmt.Sprintf(`give it as an argument: "%s %s"`, cmd.Parent().CommandPath(), cmd.Use)
		}
	}
	return ""
}

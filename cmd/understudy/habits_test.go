package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestKafkasHabitsGetAHint(t *testing.T) {
	for line, want := range map[string]string{
		"topic describe orders":                            `"understudy topic show"`,
		"topic describe --topic orders":                    `"understudy topic show"`,
		"topic --describe --topic orders":                  `"understudy topic show"`,
		"topic --list":                                     `"understudy topic list"`,
		"topic alter orders":                               `"understudy topic grow"`,
		"topics":                                           `"understudy topic"`,
		"topics --list":                                    `"understudy topic"`,
		"topics list":                                      `"understudy topic"`,
		"consumer-groups --describe":                       `"understudy group"`,
		"group reset-offsets billing":                      `"understudy group reset"`,
		"broker describe 1":                                `"understudy broker show"`,
		"cluster describe":                                 `"understudy cluster"`,
		"standby describe":                                 `"understudy standby status"`,
		"kafka-topics.sh --list":                           `"understudy tool kafka-topics"`,
		"acls":                                             `"understudy tool kafka-acls"`,
		"consum orders":                                    `"understudy consume"`,
		"topic list --bootstrap-server a:1":                "use --cluster HOST:PORT",
		"--bootstrap-server a:1 topic list":                "use --cluster HOST:PORT",
		"doctor --bootstrap-server=a:1":                    "use --cluster HOST:PORT",
		"produce orders -b a:1":                            "use --cluster HOST:PORT",
		"consume orders --from-beginning":                  "use --from earliest",
		"consume orders --max-messages 1":                  "use --number N",
		"consume --topic orders":                           `"understudy consume TOPIC"`,
		"group show --group billing":                       `"understudy group show GROUP"`,
		"group reset billing --to-earliest":                "use --to earliest",
		"topic create orders --replication-factor 3":       "use --replicas N",
		"topic create orders --config retention.ms=1":      "use --set KEY=VALUE",
		"topic create orders --replica-assignment 1:2,2:1": `"understudy tool kafka-topics"`,
	} {
		if _, err := execute(t, strings.Fields(line)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("understudy %s: %v; want %s", line, err, want)
		}
	}
}

// TestHabitsNameWhatExists finds the rows that a renamed command or flag has left without effect.
func TestHabitsNameWhatExists(t *testing.T) {
	names, hints := map[string]bool{}, ""
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		names[cmd.Name()] = true
		for _, habit := range flagHabits {
			for tried := range strings.FieldsSeq(habit.tried) {
				hints += flagHint(cmd, tried)
			}
		}
		for _, below := range cmd.Commands() {
			visit(below)
		}
	}
	visit(command())
	for name := range wordHabits {
		if !names[name] {
			t.Errorf("there is no command %s", name)
		}
	}
	for _, habit := range flagHabits {
		if !strings.Contains(hints, habit.instead) {
			t.Errorf("no command has %s", habit.instead)
		}
	}
}

package tools

import (
	"regexp"
	"slices"
)

// refusals are the errors with which only our tools refuse a call, by the mistake.
var refusals = map[string]string{
	"a word that belongs to no option": `belongs to no option`,
	"`--execute=false`":                `takes no argument`,
	"a second value or a wrong number for an option that the action ignores": `multiple arguments|Cannot parse argument|name of a file`,
	"text after the object of a JSON file":                                   `more text follows`,
	"a reassignment file without partitions":                                 `list cannot be empty|contains duplicate|may not contain duplicate`,
	"a `--property` that they do not know":                                   `does not support --property`,
	"`--remove` with an operation or a host":                                 `removes the whole lists`,
	"a line of `--from-file` that lacks a number":                            `, line \d+: `,
	"an empty `--isolation-level`":                                           `--(group|isolation-level) is empty`,
	"a duration that is negative":                                            `is not a duration`,
	"an empty topic for the producer":                                        `name of the topic is empty`,
	"more entity names than types":                                           `More entity names`,
	"an empty entity name for `--alter`":                                     `entity name is empty`,
	"`--dry-run` with a deletion":                                            `has no preview`,
	"`--topic` with `--all-topics`":                                          `contradict each other`,
	"with `--export` or a position":                                          `would ignore it`,
	"a host that lacks its principal":                                        `-host has no effect without`,
	"a list of only commas":                                                  `but received: ,`,
}

// others are the other calls that differ on purpose.
var others = map[string]string{
	"an empty `--group` of the consumer":                      `console-consumer .*--group ''`,
	"a partition that is named twice":                         `consumer-groups .*--topic a:0,0`,
	"the same value twice":                                    `^kafka-topics .*--topic a --topic a |^kafka-leader-election .*--partition 0 --partition 0$`,
	"a time without milliseconds":                             `--to-datetime 2020-01-01T00:00:03 `,
	"an operation with an underscore":                         `--operation describe_configs`,
	"a list without its closing bracket":                      `=\[compact$`,
	"a byte order mark":                                       `@\x{feff}`,
	"empty lines in `--from-file`":                            `--from-file @(\S*\|\|\S*)? `,
	"empty or repeated items in a list of settings to delete": `--delete-config ('' |''$|\S*,|'\S*,)`,
}

// isListed reports whether a difference is intended. A refusal must have changed nothing. Without a result, only
// the call counts.
func isListed(c call, got *result, before []string) bool {
	for _, pattern := range others {
		if regexp.MustCompile(pattern).MatchString(c.String()) {
			return true
		}
	}
	if got == nil || !got.failed() || !slices.Equal(got.state, before) {
		return false
	}
	for _, pattern := range refusals {
		if regexp.MustCompile(pattern).MatchString(got.stdout + got.stderr) {
			return true
		}
	}
	return false
}

package tools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
)

// ZnodeCall is a call of understudy's own command for znodes, which has the commands of zkCli.
type ZnodeCall struct {
	Words []string
	Dry   bool // only say what the command would delete or replace
}

// ZnodeUsage returns the options and words of one of zkCli's commands.
func ZnodeUsage(name string) (usage string, known bool) {
	command, known := shellCommands[name]
	return command.usage, known
}

// wordsMax is the number of words that commands take after their options; the default is 1. zkCli ignores the rest.
var wordsMax = map[string]int{"addauth": 2, "create": 3, "set": 2, "setAcl": 2}

// split returns the options and the other words of the command, or an error if there are too many.
func (c ZnodeCall) split() (options map[string]string, words []string, err error) {
	name := c.Words[0]
	command, known := shellCommands[name]
	if c.Dry && previews[name] == nil {
		return nil, nil, errors.New("--dry-run is only for " + strings.Join(slices.Sorted(maps.Keys(previews)), ", "))
	}
	if !known || name == "reconfig" { // which has only options
		return nil, nil, nil
	}
	options, words, err = shellOptions(command.options, c.Words[1:])
	if most := max(wordsMax[name], 1); err == nil && len(words) > most {
		err = fmt.Errorf("%q is a word too many: write %s %s", words[most], name, command.usage)
	}
	return options, words, err
}

// Run runs the command, and prints what zkCli prints.
func (c ZnodeCall) Run(ctx context.Context, terminal Terminal, session *zkclient.Client) error {
	options, words, err := c.split()
	if err != nil {
		return err
	}
	if name := c.Words[0]; previews[name] != nil && len(words) >= shellCommands[name].words {
		text, err := previews[name](ctx, session, options, words)
		if err != nil {
			return err
		}
		if text != "" {
			fmt.Fprintln(terminal.Err, Printable(text))
		}
		if c.Dry {
			return nil
		}
	}
	return (&shell{session, terminal}).execute(ctx, c.Words)
}

// shownZnode is the result of get and stat, and of ls with -s.
type shownZnode struct {
	Path         string         `json:"path"`
	Data         any            `json:"data,omitempty"`
	DataEncoding string         `json:"dataEncoding,omitempty"`
	Children     []string       `json:"children,omitzero"`
	Stat         map[string]any `json:"stat"`
}

// Data runs the command, and returns its result for JSON. Except for ls, get and stat, that has the lines of zkCli.
func (c ZnodeCall) Data(ctx context.Context, terminal Terminal, session *zkclient.Client) (any, error) {
	options, words, err := c.split()
	if err != nil {
		return nil, err
	}
	name := c.Words[0]
	if len(words) == 0 || !slices.Contains([]string{"ls", "get", "stat"}, name) {
		var out, said strings.Builder // zkCli names a new znode on stderr
		err := c.Run(ctx, Terminal{Out: &out, Err: io.MultiWriter(terminal.Err, &said), Version: terminal.Version}, session)
		result := map[string]any{"command": name, "output": out.String()}
		if path, created := strings.CutPrefix(strings.TrimSuffix(said.String(), "\n"), "Created "); created {
			result["path"] = path
		}
		return result, err
	}
	path := words[0]
	if has(options, "R") {
		return admin.ZnodeTree(ctx, session, path)
	}
	read := map[string]func(string, bool) zkclient.Op{"ls": zkclient.Children, "get": zkclient.GetData, "stat": zkclient.Exists}[name]
	result, err := admin.DoZnode(ctx, session, read(path, false))
	shown := shownZnode{Path: path, Stat: showStat(&result.Stat)}
	shown.Data, shown.DataEncoding = showBytes(result.Data)
	if name == "ls" {
		shown.Children = append([]string{}, slices.Sorted(slices.Values(result.Children))...)
		if !has(options, "s") {
			return shown.Children, err
		}
	}
	return shown, err
}

// showStat has zkCli's names. Ids are texts, because JavaScript and jq round numbers of 64 bits.
func showStat(s *jute.Stat) map[string]any {
	id := func(number int64) string { return fmt.Sprintf("0x%x", uint64(number)) }
	return map[string]any{
		"cZxid": id(int64(s.Czxid)), "mZxid": id(int64(s.Mzxid)), "pZxid": id(int64(s.Pzxid)), "ctime": s.Ctime, "mtime": s.Mtime,
		"cversion": s.Cversion, "dataVersion": s.Version, "aclVersion": s.Aversion, "ephemeralOwner": id(int64(s.EphemeralOwner)),
		"dataLength": s.DataLength, "numChildren": s.NumChildren,
	}
}

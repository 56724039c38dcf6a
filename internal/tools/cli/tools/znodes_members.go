package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/profile"
	"understudy/internal/tools/admin"
)

const reconfigUsage = "[-s] [-v version] -file path | -members LINE,... | [-add LINE,...] [-remove N,...]; a LINE is server.N=host:port:port;clientPort"

func shellGetsConfig(ctx context.Context, s *shell, options map[string]string, _ []string) error {
	result, err := admin.DoZnode(ctx, s.Client, zkclient.GetConfig(has(options, "w")))
	if err != nil {
		return err
	}
	text := string(result.Data)
	if has(options, "c") && text != "" {
		list, version, err := memberlist.Parse(text)
		if err != nil {
			return fmt.Errorf("%s: %w", jute.ConfigPath, err)
		}
		var addresses []string
		for _, number := range list.Numbers() {
			addresses = append(addresses, list[number].ClientAddress())
		}
		text = fmt.Sprintf("%x %s", version, strings.Join(addresses, ","))
	}
	fmt.Fprintln(s.terminal.Out, text)
	s.printStat(options, &result.Stat)
	return nil
}

func shellReconfigures(ctx context.Context, s *shell, options map[string]string, words []string) error {
	byList, bySteps := has(options, "f") || has(options, "m"), has(options, "a") || has(options, "r")
	if byList == bySteps || has(options, "f") && has(options, "m") || len(words) > 0 {
		return errors.New("reconfig " + reconfigUsage)
	}
	request := jute.ReconfigRequest{Joining: options["a"], Leaving: options["r"], NewMembers: options["m"]}
	var err error
	if request.CurrentConfigID, err = strconv.ParseInt(cmp.Or(options["v"], "-1"), 16, 64); err != nil {
		return fmt.Errorf("-v %s: give the version as config prints it", options["v"])
	}
	if has(options, "f") {
		lines, err := profile.Read(options["f"])
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(lines)) {
			request.NewMembers += name + "=" + lines[name] + "\n"
		}
	}
	if byList && request.NewMembers == "" {
		return errors.New("reconfig: the list has no members")
	}
	result, err := admin.DoZnode(ctx, s.Client, zkclient.Reconfig(request))
	switch {
	case errors.Is(err, jute.ReconfigDisabled):
		return fmt.Errorf("%w; set reconfigEnabled=true in zoo.cfg", err)
	case errors.Is(err, jute.NewConfigNoQuorum):
		return fmt.Errorf("%w; start the new members first, and wait until they serve", err)
	case err != nil:
		return err
	}
	fmt.Fprintf(s.terminal.Out, "Committed new configuration:\n%s\n", result.Data)
	s.printStat(options, &result.Stat)
	return nil
}

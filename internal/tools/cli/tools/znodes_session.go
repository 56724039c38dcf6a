package tools

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
)

const addWatchUsage = "[-m PERSISTENT|PERSISTENT_RECURSIVE] path"

func shellAddsWatch(ctx context.Context, s *shell, options map[string]string, words []string) error {
	mode := strings.ToUpper(options["m"])
	if mode != "" && mode != "PERSISTENT" && mode != "PERSISTENT_RECURSIVE" {
		return errors.New("addWatch " + addWatchUsage)
	}
	_, err := admin.DoZnode(ctx, s.Client, zkclient.AddWatch(words[0], mode != "PERSISTENT"))
	return err
}

func shellRemovesWatches(ctx context.Context, s *shell, options map[string]string, words []string) error {
	kind := jute.WatcherAny
	switch {
	case has(options, "c"):
		kind = jute.WatcherChildren
	case has(options, "d"):
		kind = jute.WatcherData
	case has(options, "p"):
		kind = jute.WatcherPersistent
	case has(options, "r"):
		kind = jute.WatcherPersistentRecursive
	}
	_, err := admin.DoZnode(ctx, s.Client, zkclient.RemoveWatches(words[0], kind))
	return err
}

func shellListsEphemerals(ctx context.Context, s *shell, _ map[string]string, words []string) error {
	prefix := "/"
	if len(words) > 0 {
		prefix = words[0]
	}
	result, err := admin.DoZnode(ctx, s.Client, zkclient.Ephemerals(prefix))
	if err == nil {
		fmt.Fprintf(s.terminal.Out, "[%s]\n", strings.Join(result.Children, ", "))
	}
	return err
}

func shellListsIdentities(ctx context.Context, s *shell, _ map[string]string, _ []string) error {
	result, err := admin.DoZnode(ctx, s.Client, zkclient.WhoAmI())
	if err != nil {
		return err
	}
	fmt.Fprintln(s.terminal.Out, "Auth scheme: User")
	for _, id := range result.Identities {
		fmt.Fprintf(s.terminal.Out, "%s: %s\n", id.Scheme, id.User)
	}
	return nil
}

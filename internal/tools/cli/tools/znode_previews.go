package tools

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
)

// preview describes what a command would destroy at the path in its first word, or returns the error that it would have.
type preview func(ctx context.Context, session *zkclient.Client, options map[string]string, words []string) (string, error)

var previews = map[string]preview{
	"backup": previewBackup, "delete": previewDelete, "deleteall": previewDeleteAll, "set": previewSet, "setAcl": previewSetACL,
}

func previewBackup(_ context.Context, _ *zkclient.Client, _ map[string]string, words []string) (string, error) {
	name := words[0]
	if name == "" {
		return "", errors.New("the name of the file is empty")
	}
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		return fmt.Sprintf("File to replace: %s, %d bytes, written at %s", name, info.Size(), info.ModTime().Format(time.RFC3339)), nil
	}
	return "", nil
}

func previewDeleteAll(ctx context.Context, session *zkclient.Client, _ map[string]string, words []string) (string, error) {
	paths, err := admin.DeletableTree(ctx, session, words[0])
	return fmt.Sprintf("Znodes to delete: %d (%s)", len(paths), admin.Some(paths)), err
}

func previewDelete(ctx context.Context, session *zkclient.Client, options map[string]string, words []string) (string, error) {
	text, stat, err := describeData(ctx, session, options, words[0])
	if err == nil && stat.NumChildren > 0 {
		err = admin.ZnodeError(words[0], jute.NotEmpty)
	}
	return "Znode to delete: " + text, err
}

func previewSet(ctx context.Context, session *zkclient.Client, options map[string]string, words []string) (string, error) {
	text, _, err := describeData(ctx, session, options, words[0])
	return "Data to replace: " + text, err
}

// shownBytesMax is how much of a znode's data a preview shows.
const shownBytesMax = 500

func describeData(ctx context.Context, session *zkclient.Client, options map[string]string, path string) (string, jute.Stat, error) {
	version, err := shellVersionOf(options)
	if err != nil {
		return "", jute.Stat{}, err
	}
	found, err := admin.DoZnode(ctx, session, zkclient.GetData(path, false))
	switch {
	case errors.Is(found.Err, jute.NoAuth): // the right to change a znode does not need the right to read it
		return path + ", which this user may not read", found.Stat, nil
	case err != nil:
		return "", found.Stat, err
	case version != zkclient.AnyVersion && version != found.Stat.Version:
		return "", found.Stat, admin.ZnodeError(path, jute.BadVersion)
	}
	text := fmt.Sprintf("%s, version %d, %d byte%s", path, found.Stat.Version, len(found.Data), admin.Plural(len(found.Data)))
	switch {
	case len(found.Data) == 0, admin.IsSecretZnode(path):
	case len(found.Data) > shownBytesMax:
		text += fmt.Sprintf(": %q …", found.Data[:shownBytesMax])
	default:
		text += fmt.Sprintf(": %q", found.Data)
	}
	return text, found.Stat, nil
}

func previewSetACL(ctx context.Context, session *zkclient.Client, options map[string]string, words []string) (string, error) {
	if _, err := admin.ParseACL(words[1]); err != nil {
		return "", err
	}
	path := words[0]
	found, err := admin.DoZnode(ctx, session, zkclient.GetACL(path))
	var entries []string
	for _, acl := range found.ACL {
		id := acl.ID.ID
		if acl.ID.Scheme == "digest" { // the hash of a password follows
			id, _, _ = strings.Cut(id, ":")
		}
		entries = append(entries, acl.ID.Scheme+":"+id+":"+admin.PermissionText(acl.Perms))
	}
	text := fmt.Sprintf("ACL to replace: %s, %s", path, strings.Join(entries, ","))
	if err != nil || !has(options, "R") {
		return text, err
	}
	paths, err := admin.ZnodeTree(ctx, session, path)
	return fmt.Sprintf("%s; and those of the znodes below it: %d", text, len(paths)-1), err
}

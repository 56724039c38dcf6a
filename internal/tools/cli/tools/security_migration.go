package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

func securityMigrationTool() *Tool {
	return &Tool{
		Name: "zookeeper-security-migration", About: "Let only the brokers change their znodes, or everybody again. Log in as the brokers do, by $KAFKA_OPTS or by a certificate.",
		options: []option{
			{"zookeeper.acl", textValue, "secure or unsecure.", ""},
			{"zookeeper.connect", textValue, "The coordinators, HOST:PORT,HOST:PORT/CHROOT; default localhost:2181.", ""},
			{"zookeeper.session.timeout", numberValue, "In milliseconds; default 30000.", ""},
			{"zookeeper.connection.timeout", numberValue, "In milliseconds; default 30000.", ""},
			{"zk-tls-config-file", fileValue, "A file with a broker's settings for TLS to ZooKeeper.", ""},
			{"enable.path.check", noValue, "Change nothing if the znodes of a cluster are missing.", ""},
		},
		run: runSecurityMigration,
	}
}

const loginAsBroker = "Log in as the brokers do: set KAFKA_OPTS=-Djava.security.auth.login.config=FILE, or give a certificate with --zk-tls-config-file."

func runSecurityMigration(ctx context.Context, terminal Terminal, args *arguments) error {
	aclOf := registry.ProtectedACL
	switch args.text("zookeeper.acl") {
	case "secure":
	case "unsecure":
		aclOf = func(string) []jute.ACL { return jute.OpenACL }
	default:
		return usageError("Give --zookeeper.acl secure or --zookeeper.acl unsecure.")
	}
	client, err := shellClient("KAFKA_OPTS", args.text("zk-tls-config-file"))
	if err != nil {
		return err
	}
	if client.User == "" && client.Secure == nil {
		return usageError(loginAsBroker)
	}
	timeout := func(name string) time.Duration { return time.Duration(args.number(name, 30_000)) * time.Millisecond }
	client.Servers, client.SessionTimeout = cmp.Or(args.text("zookeeper.connect"), "localhost:2181"), timeout("zookeeper.session.timeout")
	connecting, cancel := context.WithTimeout(ctx, timeout("zookeeper.connection.timeout"))
	defer cancel()
	session, err := zkclient.Connect(connecting, client)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
	paths, missing, err := brokersZnodes(ctx, session)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		fmt.Fprintf(terminal.Out, "Warning: ZooKeeper lacks %s. Is the chroot in --zookeeper.connect that of the brokers?\n", strings.Join(missing, ","))
		if args.has("enable.path.check") {
			return ExitStatus(1)
		}
	}
	ops := make([]zkclient.Op, len(paths))
	for i, path := range paths {
		ops[i] = zkclient.SetACL(path, aclOf(path), registry.AnyVersion)
	}
	for i, result := range session.DoAll(ctx, ops) {
		if result.Err != nil && !errors.Is(result.Err, jute.NoNode) { // deleted since it was listed
			return fmt.Errorf("cannot set the ACL of %s: %w; the tool can be run again", paths[i], result.Err)
		}
	}
	return nil
}

// brokersZnodes lists the root and all znodes of the brokers, and the required ones that do not exist.
func brokersZnodes(ctx context.Context, session *zkclient.Client) (paths, missing []string, err error) {
	top, err := admin.DoZnode(ctx, session, zkclient.Children("/", false))
	if err != nil {
		return nil, nil, err
	}
	absent := func(root string) bool { return !slices.Contains(top.Children, root[1:]) }
	required, others := registry.ProtectedRoots()
	paths = []string{"/"}
	for _, root := range slices.DeleteFunc(slices.Concat(required, others), absent) {
		tree, err := admin.ZnodeTree(ctx, session, root)
		if err != nil {
			return nil, nil, err
		}
		paths = append(paths, tree...)
	}
	return paths, slices.DeleteFunc(required, func(root string) bool { return !absent(root) }), nil
}

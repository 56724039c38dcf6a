package tools

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
)

func aclsTool() *Tool {
	return &Tool{
		Name: "kafka-acls", About: "List, add and remove access control lists.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"bootstrap-controller", textValue, "", "use --bootstrap-server"},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"list", noValue, "Show the lists of the resources, or all.", ""},
			{"add", noValue, "Allow or deny something.", ""},
			{"remove", noValue, "Remove entries. Without a principal, remove the whole lists.", ""},
			{"topic", manyValues, "A topic; * for all.", ""},
			{"group", manyValues, "A consumer group; * for all.", ""},
			{"transactional-id", manyValues, "A transactional id; * for all.", ""},
			{"delegation-token", manyValues, "A delegation token.", ""},
			{"user-principal", manyValues, "A user, for delegation tokens.", ""},
			{"cluster", noValue, "The cluster.", ""},
			{"resource-pattern-type", textValue, "literal or prefixed; to list and remove, also match or any.", ""},
			{"allow-principal", manyValues, "Who may do it, for example User:alice.", ""},
			{"deny-principal", manyValues, "Who may not do it.", ""},
			{"allow-host", manyValues, "The address from which it is allowed.", ""},
			{"deny-host", manyValues, "The address from which it is denied.", ""},
			{"operation", manyValues, "Read, Write, Create, Delete, Alter, Describe …; the default is All.", ""},
			{"producer", noValue, "Everything that producers need for the topic.", ""},
			{"idempotent", noValue, "With --producer: also what idempotent producers of old versions need.", ""},
			{"consumer", noValue, "Everything that consumers need for the topic and the group.", ""},
			{"principal", manyValues, "With --list: only the entries for this principal.", ""},
			{"force", noValue, "Ask no questions.", ""},
		},
		run: runACLs,
		failed: func(terminal Terminal, _ []string, err error) int {
			fmt.Fprintf(terminal.Out, "Error while executing ACL command: %s\n", javaError(err))
			return 1
		},
	}
}

func checkACLs(args *arguments) error {
	if !args.has("bootstrap-server") {
		return usageError("One of --bootstrap-server or --bootstrap-controller must be specified")
	}
	if args.one("add", "remove", "list") == "" {
		return usageError("Command must include exactly one action: --list, --add, --remove. ")
	}
	for option, others := range map[string][]string{
		"list":     {"producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"},
		"producer": {"operation", "deny-principal", "deny-host"},
		"consumer": {"operation", "deny-principal", "deny-host"},
	} {
		if err := args.exclude(option, others...); err != nil {
			return err
		}
	}
	for _, side := range []string{"allow", "deny"} {
		if args.has("add") && args.has(side+"-host") && !args.has(side+"-principal") {
			return usageError(fmt.Sprintf("--%s-host has no effect without --%[1]s-principal: name the principal", side))
		}
	}
	switch {
	case args.has("principal") && !args.has("list"):
		return usageError("The --principal option is only available if --list is set")
	case slices.ContainsFunc(args.all("principal"), func(name string) bool { return !strings.Contains(name, ":") }):
		return usageError("--principal: expected a string in format principalType:principalName")
	case args.has("remove") && !args.has("allow-principal") && !args.has("deny-principal") &&
		slices.ContainsFunc([]string{"operation", "allow-host", "deny-host", "producer", "consumer"}, args.has):
		return usageError("Without a principal, --remove removes the whole lists: name the principal, or give only the resources")
	case args.has("producer") && !args.has("topic"):
		return usageError("With --producer you must specify a --topic")
	case args.has("idempotent") && !args.has("producer"):
		return usageError("The --idempotent option is only available if --producer is set")
	case args.has("consumer") && (!args.has("topic") || !args.has("group") || !args.has("producer") && (args.has("cluster") || args.has("transactional-id"))):
		return usageError("With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.")
	}
	return nil
}

func runACLs(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := checkACLs(args); err != nil {
		return err
	}
	resources, err := aclResources(args)
	if err != nil {
		return err
	}
	var lists []admin.ACLList
	if !args.has("list") {
		if lists, err = aclLists(args, resources); err != nil {
			return err
		}
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	if args.has("list") {
		return printACLs(ctx, terminal, args, client, resources)
	}
	// All questions share one reader, because it reads ahead. It starts with the first question.
	nextAnswer, stop := iter.Pull2(ReadLines(ctx, terminal, func() string { return "" }))
	defer stop()
	const partly = "changed the ACLs of %s"
	var changed []string
	for _, list := range lists {
		resources := fmt.Sprint(list.Resources)
		if args.has("remove") && !args.has("force") {
			yes, err := confirmed(terminal, list, nextAnswer)
			if err != nil {
				return admin.Partly(partly, changed, []string{resources}, err)
			}
			if !yes {
				continue
			}
		}
		if args.has("add") {
			fmt.Fprintf(terminal.Out, "Adding ACLs for resource `ResourcePattern%v`: \n %s \n\n", list.Resources, entryLines(list.Entries))
			err = admin.AddACLs(ctx, client, list)
		} else {
			err = admin.RemoveACLs(ctx, client, list)
		}
		if err != nil {
			return admin.Partly(partly, changed, []string{resources}, err)
		}
		changed = append(changed, resources)
	}
	return nil
}

// confirmed asks whether entries shall be removed. A missing answer is an error, so that a script does not take
// the access for revoked.
func confirmed(terminal Terminal, list admin.ACLList, nextAnswer func() (string, error, bool)) (bool, error) {
	if len(list.Entries) == 0 {
		fmt.Fprintf(terminal.Out, "Are you sure you want to delete all ACLs for resource filter `ResourcePattern%v`? (y/n)\n", list.Resources)
	} else {
		fmt.Fprintf(terminal.Out, "Are you sure you want to remove ACLs: \n %s \n from resource filter `ResourcePattern%v`? (y/n)\n", entryLines(list.Entries), list.Resources)
	}
	answer, err, answered := nextAnswer()
	switch {
	case err != nil:
		return false, err
	case !answered:
		return false, errors.New("the input has ended without an answer, so the ACLs remain: answer y, or give --force")
	case strings.EqualFold(answer, "y"):
		return true, nil
	case !strings.EqualFold(answer, "n"):
		fmt.Fprintf(terminal.Err, "WARN: the answer %q is not y, so the ACLs remain\n", answer)
	}
	return false, nil
}

func entryLines(entries []admin.ACLEntry) string { return "\t" + admin.Join(entries, "\n\t") }

func printACLs(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, resources []admin.ACLPattern) error {
	lists, err := admin.ListACLs(ctx, client, resources)
	if err != nil {
		return err
	}
	show := func(chosen func(admin.ACLEntry) bool) {
		for _, list := range lists {
			if entries := slices.DeleteFunc(slices.Clone(list.Entries), func(e admin.ACLEntry) bool { return !chosen(e) }); len(entries) > 0 {
				fmt.Fprintf(terminal.Out, "Current ACLs for resource `ResourcePattern%v`: \n %s \n\n", list.Resources, entryLines(entries))
			}
		}
	}
	if !args.has("principal") {
		show(func(admin.ACLEntry) bool { return true })
	}
	for _, principal := range args.all("principal") {
		fmt.Fprintf(terminal.Out, "ACLs for principal `%s`\n", principal)
		show(func(e admin.ACLEntry) bool { return e.Principal == principal })
	}
	return nil
}

var aclCluster = admin.ACLPattern{Kind: kmsg.ACLResourceTypeCluster, Name: access.Cluster.Name, Pattern: kmsg.ACLResourcePatternTypeLiteral}

// aclResources returns the resources that the options name.
func aclResources(args *arguments) ([]admin.ACLPattern, error) {
	pattern := kmsg.ACLResourcePatternTypeLiteral
	if text := args.text("resource-pattern-type"); args.has("resource-pattern-type") {
		var err error
		if pattern, err = kmsg.ParseACLResourcePatternType(text); err != nil {
			return nil, usageError("Unknown resource-pattern-type: " + text)
		}
	}
	var resources []admin.ACLPattern
	for _, kind := range []struct {
		option string
		kind   kmsg.ACLResourceType
	}{
		{"topic", kmsg.ACLResourceTypeTopic}, {"group", kmsg.ACLResourceTypeGroup}, {"transactional-id", kmsg.ACLResourceTypeTransactionalId},
		{"delegation-token", kmsg.ACLResourceTypeDelegationToken}, {"user-principal", kmsg.ACLResourceTypeUser},
	} {
		for _, name := range args.all(kind.option) {
			resources = append(resources, admin.ACLPattern{Kind: kind.kind, Name: strings.TrimSpace(name), Pattern: pattern})
		}
	}
	if pattern == kmsg.ACLResourcePatternTypeLiteral && args.has("cluster") || args.has("idempotent") {
		resources = append(resources, aclCluster)
	}
	switch {
	case len(resources) == 0 && !args.has("list"):
		return nil, usageError("You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>")
	case args.has("add") && pattern < kmsg.ACLResourcePatternTypeLiteral:
		return nil, usageError(fmt.Sprintf("A '--resource-pattern-type' value of '%v' is not valid when adding acls.", pattern))
	}
	return resources, nil
}

// The operations that producers and consumers need, by the kind of resource.
var (
	producing = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic:           {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationCreate},
		kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
	}
	consuming = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationDescribe},
		kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead},
	}
)

// aclLists returns what the options add or remove.
func aclLists(args *arguments, resources []admin.ACLPattern) ([]admin.ACLList, error) {
	chosen := []kmsg.ACLOperation{kmsg.ACLOperationAll}
	if args.has("operation") {
		chosen = nil
	}
	for _, text := range args.all("operation") {
		operation, err := kmsg.ParseACLOperation(text)
		if err != nil {
			return nil, usageError("Unknown operation: " + text)
		}
		chosen = append(chosen, operation)
	}
	var lists []admin.ACLList
	for _, resource := range resources {
		operations := chosen
		if args.has("producer") || args.has("consumer") {
			operations = nil
		}
		if args.has("producer") {
			operations = append(operations, producing[resource.Kind]...)
		}
		if args.has("idempotent") && resource == aclCluster {
			operations = append(operations, kmsg.ACLOperationIdempotentWrite)
		}
		if args.has("consumer") {
			operations = append(operations, consuming[resource.Kind]...)
		}
		if len(operations) == 0 {
			continue
		}
		if supported := access.Supported[access.Kind(resource.Kind)]; slices.ContainsFunc(operations, func(o kmsg.ACLOperation) bool {
			return o != kmsg.ACLOperationAll && !slices.Contains(supported, access.Operation(o))
		}) {
			return nil, usageError(fmt.Sprintf("ResourceType %v does not support the operation", resource.Kind))
		}
		entries, err := aclEntries(args, operations)
		if err != nil {
			return nil, err
		}
		if len(entries) == 0 && args.has("add") {
			return nil, usageError("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
		}
		lists = append(lists, admin.ACLList{Resources: resource, Entries: entries})
	}
	return lists, nil
}

// aclEntries returns an entry for each principal, operation and address.
func aclEntries(args *arguments, operations []kmsg.ACLOperation) (entries []admin.ACLEntry, err error) {
	for _, side := range []struct {
		principals, hosts string
		permission        kmsg.ACLPermissionType
	}{
		{"allow-principal", "allow-host", kmsg.ACLPermissionTypeAllow}, {"deny-principal", "deny-host", kmsg.ACLPermissionTypeDeny},
	} {
		hosts := args.all(side.hosts)
		if len(hosts) == 0 {
			hosts = []string{"*"}
		}
		for _, principal := range args.all(side.principals) {
			if !strings.Contains(principal, ":") {
				return nil, errors.New("expected a string in format principalType:principalName but got " + principal)
			}
			for _, operation := range operations {
				for _, host := range hosts {
					e := admin.ACLEntry{Principal: strings.TrimSpace(principal), Host: strings.TrimSpace(host), Operation: operation, Permission: side.permission}
					if !slices.Contains(entries, e) {
						entries = append(entries, e)
					}
				}
			}
		}
	}
	return entries, nil
}

package tools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/process/profile"
	"understudy/internal/security/authentication"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func configsTool() *Tool {
	return &Tool{
		Name: "kafka-configs", About: "Show and change the settings of topics and brokers, and the passwords and quotas of clients.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"bootstrap-controller", textValue, "", "use --bootstrap-server"},
			{"zookeeper", textValue, "The coordinators, HOST:PORT,HOST:PORT/CHROOT: for the passwords of users, and for brokers that do not run.", ""},
			{"zk-tls-config-file", fileValue, "A file with a broker's settings for TLS to ZooKeeper.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"describe", noValue, "Show settings.", ""},
			{"alter", noValue, "Change settings.", ""},
			{"all", noValue, "Show all settings in effect.", ""},
			{"entity-type", manyValues, "topics, brokers, broker-loggers, users, clients or ips; users and clients together for a quota of both.", ""},
			{"entity-name", manyValues, "The topic, the id of the broker, the user, the client id, or the address.", ""},
			{"entity-default", noValue, "The default of all brokers, users, clients or addresses.", ""},
			{"add-config", textValue, "KEY=VALUE,KEY=[VALUE,VALUE]", ""},
			{"add-config-file", fileValue, "A properties file with settings.", ""},
			{"delete-config", manyValues, "KEY,KEY", ""},
			{"force", noValue, "Without effect; there are no questions.", ""},
			{"topic", textValue, "The topic.", ""},
			{"broker", textValue, "The id of the broker.", ""},
			{"broker-defaults", noValue, "The default of all brokers.", ""},
			{"user", textValue, "The user.", ""},
			{"broker-logger", textValue, "The id of the broker, for the levels of its log.", ""},
			{"client-metrics", textValue, "", "use Apache's kafka-configs"},
			{"user-defaults", noValue, "The default of all users.", ""},
			{"client", textValue, "The client id.", ""},
			{"client-defaults", noValue, "The default of all client ids.", ""},
			{"ip", textValue, "The address.", ""},
			{"ip-defaults", noValue, "The default of all addresses.", ""},
		},
		run: runConfigs,
		failed: func(terminal Terminal, args []string, err error) int {
			fmt.Fprintf(terminal.Err, "Error while executing config command with args '%s'\n%s\n", strings.Join(withoutSecrets(args), " "), javaError(err))
			return 1
		},
	}
}

// withoutSecrets hides those arguments that are lists of settings with a password.
func withoutSecrets(args []string) []string {
	shown := slices.Clone(args)
	for i, word := range args {
		option, list := "", word
		if strings.HasPrefix(word, "-") {
			option, list, _ = strings.Cut(word, "=")
			option += "="
		}
		if secretSetting.MatchString(list) {
			shown[i] = option + "[hidden]"
		}
	}
	return shown
}

var secretSetting = regexp.MustCompile(`(?i)(password|secret|jaas\.config|\.key)\s*=`)

// entityOptions are the options for one kind of entity.
var entityOptions = []struct{ option, kind string }{
	{"topic", "topics"}, {"client", "clients"}, {"user", "users"}, {"broker", "brokers"}, {"ip", "ips"},
	{"client-defaults", "clients"}, {"user-defaults", "users"}, {"broker-defaults", "brokers"}, {"ip-defaults", "ips"},
	{"broker-logger", "broker-loggers"},
}

// entitiesOf returns what the options name. There are two for a quota of a user's client id.
func entitiesOf(args *arguments) ([]admin.Entity, error) {
	var entities []admin.Entity
	for _, o := range entityOptions {
		if args.has(o.option) {
			name := args.text(o.option)
			entities = append(entities, admin.Entity{Kind: o.kind, Name: &name})
		}
	}
	general := slices.DeleteFunc(slices.Clone(args.given), func(g given) bool { return !strings.HasPrefix(g.name, "entity-") })
	if len(entities) > 0 && len(general) > 0 {
		return nil, usageError("--entity-{type,name,default} should not be used in conjunction with specific entity flags")
	}
	named := 0
	for _, kind := range args.all("entity-type") {
		entities = append(entities, admin.Entity{Kind: kind})
	}
	for _, g := range general {
		if g.name == "entity-type" {
			continue
		}
		if named == len(entities) {
			return nil, usageError("More entity names specified than entity types")
		}
		entities[named].Name = &g.value
		named++
	}
	for _, e := range entities {
		if !slices.Contains([]string{"topics", "brokers", "users", "clients", "ips", "broker-loggers"}, e.Kind) {
			return nil, usageError(fmt.Sprintf("Invalid entity type %s, the entity type must be one of topics, clients, users, brokers, ips, broker-loggers", e.Kind))
		}
	}
	isQuota := func(i int) bool { return admin.QuotaTypes[entities[i].Kind] != "" }
	isUserAndClient := len(entities) == 2 && isQuota(0) && isQuota(1) && entities[0].Kind != entities[1].Kind
	switch {
	case len(entities) == 0:
		return nil, usageError("At least one entity type must be specified")
	case len(entities) > 1 && !isUserAndClient:
		return nil, usageError("Only 'users' and 'clients' entity types may be specified together")
	case entities[0].Kind == "topics" && entities[0].Name != nil && *entities[0].Name == "":
		return nil, usageError("an entity name must be specified with topics")
	case entities[0].Kind == "broker-loggers" && (entities[0].Name == nil || *entities[0].Name == ""):
		return nil, usageError("an entity name must be specified with broker-loggers")
	}
	return entities, nil
}

func runConfigs(ctx context.Context, terminal Terminal, args *arguments) error {
	if args.one("describe", "alter") == "" {
		return usageError("Command must include exactly one action: --describe, --alter")
	}
	if err := args.exclude("describe", "add-config", "delete-config"); err != nil {
		return err
	}
	entities, err := entitiesOf(args)
	if err != nil {
		return err
	}
	if err := checkConnection(args); err != nil {
		return err
	}
	unnamed := slices.IndexFunc(entities, func(e admin.Entity) bool { return e.Name == nil })
	if args.has("alter") && unnamed >= 0 {
		return usageError("an entity name must be specified with --alter of " + entities[unnamed].Kind)
	}
	isEmpty := func(g given) bool {
		return g.value == "" && slices.Contains([]string{"entity-name", "broker", "user", "client", "ip"}, g.name)
	}
	if args.has("alter") && slices.ContainsFunc(args.given, isEmpty) {
		return usageError("the entity name is empty: to change the default of all, use --entity-default")
	}
	if args.has("alter") && args.has("add-config") && args.has("add-config-file") {
		return usageError("Only one of --add-config or --add-config-file must be specified")
	}
	if args.has("alter") && args.one("add-config", "add-config-file") == "" && !args.has("delete-config") {
		return usageError("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
	}
	if args.has("zookeeper") {
		return runConfigsInEnsemble(ctx, terminal, args, entities)
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	if args.has("alter") {
		return toolAltersSettings(ctx, terminal, args, client, entities)
	}
	if admin.QuotaTypes[entities[0].Kind] != "" {
		return toolDescribesClients(ctx, terminal, client, entities)
	}
	return toolDescribesSettings(ctx, terminal, args, client, entities[0].Kind, entities[0].Name)
}

// checkConnection returns an error unless the options name either brokers or coordinators.
func checkConnection(args *arguments) error {
	switch ensemble := args.has("zookeeper"); {
	case !ensemble && !args.has("bootstrap-server"):
		return usageError("One of the required --bootstrap-server, --boostrap-controller, or --zookeeper arguments must be specified")
	case ensemble && args.has("bootstrap-server"):
		return usageError("Only one of --bootstrap-server and --zookeeper can be specified")
	case ensemble && args.has("all"):
		return usageError("--bootstrap-server must be specified for --all")
	case !ensemble && args.has("zk-tls-config-file"):
		return usageError("--zk-tls-config-file needs --zookeeper; for TLS to brokers, use --command-config")
	}
	return nil
}

func toolDescribesSettings(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, kind string, name *string) error {
	var names []string
	switch {
	case name != nil:
		names = []string{*name}
	case kind == "topics":
		var err error
		if names, err = admin.ListTopics(ctx, client, true); err != nil {
			return err
		}
		hashOrder(names, 16, hashText)
	default:
		brokers, err := client.ListBrokers(ctx)
		if err != nil {
			return err
		}
		for _, id := range brokers.NodeIDs() {
			names = append(names, strconv.Itoa(int(id)))
		}
		names = append(names, "")
	}
	amount := "Dynamic"
	if args.has("all") {
		amount = "All"
	}
	single := strings.TrimSuffix(kind, "s")
	for _, name := range names {
		if name == "" {
			fmt.Fprintf(terminal.Out, "Default configs for %s in the cluster are:\n", kind)
		} else {
			fmt.Fprintf(terminal.Out, "%s configs for %s %s are:\n", amount, single, name)
		}
		settings, err := admin.DescribeSettings(ctx, client, admin.Resource{Kind: single, Name: name}, args.has("all"))
		if err != nil {
			return err
		}
		for _, setting := range settings {
			var synonyms []string
			for _, s := range setting.Synonyms {
				synonyms = append(synonyms, fmt.Sprintf("%s:%s=%s", s.Source, s.Key, orNull(s.Value)))
			}
			fmt.Fprintf(terminal.Out, "  %s=%s sensitive=%t synonyms={%s}\n", setting.Key, orNull(setting.Value), setting.Sensitive, strings.Join(synonyms, ", "))
		}
	}
	return nil
}

func orNull(value *string) string {
	if value == nil {
		return "null"
	}
	return *value
}

// changesOf returns the settings that the options add, and the names of those that they delete.
func changesOf(args *arguments) (added map[string]string, deleted []string, err error) {
	if args.has("add-config") {
		added, err = parseSettings(args.text("add-config"))
	} else {
		added, err = profile.Read(args.text("add-config-file"))
	}
	if err != nil {
		return nil, nil, usageError(err.Error())
	}
	for _, names := range args.all("delete-config") {
		for name := range strings.SplitSeq(names, ",") {
			if name = strings.TrimSpace(name); name != "" && !slices.Contains(deleted, name) {
				deleted = append(deleted, name)
			}
		}
	}
	return added, deleted, nil
}

func toolAltersSettings(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, entities []admin.Entity) error {
	added, deleted, err := changesOf(args)
	if err != nil {
		return err
	}
	kind, name := entities[0].Kind, *entities[0].Name
	single := strings.TrimSuffix(kind, "s")
	changed := append(slices.Collect(maps.Keys(added)), deleted...)
	if admin.QuotaTypes[kind] != "" && slices.ContainsFunc(changed, admin.IsQuota) {
		if i := slices.IndexFunc(changed, func(key string) bool { return !admin.IsQuota(key) }); i >= 0 {
			return usageError("Cannot alter both quota and other settings: " + changed[i])
		}
		if err := admin.AlterQuotas(ctx, client, entities, added, deleted); err != nil {
			return err
		}
	} else if admin.QuotaTypes[kind] != "" {
		if kind != "users" || len(entities) > 1 || name == "" {
			return usageError("Only quota configs can be changed for these entities. Unexpected config names: " + strings.Join(changed, ", "))
		}
		if err := alterPasswords(ctx, client, name, added, deleted); err != nil {
			return err
		}
	} else {
		of := admin.Resource{Kind: single, Name: name}
		settings, err := admin.DescribeSettings(ctx, client, of, false)
		if err != nil {
			return err
		}
		unknown := slices.DeleteFunc(slices.Clone(deleted), func(name string) bool {
			return slices.ContainsFunc(settings, func(c kadm.Config) bool { return c.Key == name })
		})
		if len(unknown) > 0 {
			return usageError("Invalid config(s): " + strings.Join(unknown, ","))
		}
		if err := admin.AlterSettings(ctx, client, of, added, deleted); err != nil {
			return err
		}
	}
	if name == "" {
		fmt.Fprintf(terminal.Out, "Completed updating default config for %s in the cluster.\n", kind)
	} else {
		fmt.Fprintf(terminal.Out, "Completed updating config for %s %s.\n", single, name)
	}
	return nil
}

var (
	scramMechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}
	scramPassword   = regexp.MustCompile(`^(?:iterations=(-?[0-9]*),)?password=(.*)$`)
)

// parsePassword reads the value that kafka-configs takes for a mechanism: iterations=8192,password=PASSWORD.
func parsePassword(mechanism, value string) (password string, iterations int32, err error) {
	fields := scramPassword.FindStringSubmatch(value)
	if fields == nil {
		return "", 0, usageError(fmt.Sprintf("Invalid credential property %s: write %[1]s=[password=PASSWORD]", mechanism))
	}
	iterations = authentication.ScramIterations
	if strings.HasPrefix(value, "iterations=") && fields[1] != "-1" {
		number, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil {
			return "", 0, usageError(fmt.Sprintf("For input string: %q", fields[1]))
		}
		iterations = int32(number)
	}
	if fields[2] == "" {
		return "", 0, usageError("Password must not be empty")
	}
	if iterations < authentication.ScramIterations {
		return "", 0, usageError(fmt.Sprintf("Iterations %d is less than the minimum %d required for %s", iterations, authentication.ScramIterations, mechanism))
	}
	return fields[2], iterations, nil
}

// alterPasswords changes the SCRAM passwords of a user. added has the values of parsePassword, by mechanism.
func alterPasswords(ctx context.Context, client *admin.Client, user string, added map[string]string, deleted []string) error {
	var upserts []kadm.UpsertSCRAM
	var deletions []kadm.DeleteSCRAM
	for _, name := range append(slices.Sorted(maps.Keys(added)), deleted...) {
		mechanism, known := scramMechanisms[name]
		if !known {
			return usageError("Only quota and SCRAM credential configs can be changed for 'users'. Unexpected config name: " + name)
		}
		if slices.Contains(deleted, name) {
			deletions = append(deletions, kadm.DeleteSCRAM{User: user, Mechanism: mechanism})
			continue
		}
		password, iterations, err := parsePassword(name, added[name])
		if err != nil {
			return err
		}
		upserts = append(upserts, kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: iterations, Password: password})
	}
	altered, err := client.AlterUserSCRAMs(ctx, deletions, upserts)
	if err != nil {
		return err
	}
	return admin.Refused(altered[user].Err, altered[user].ErrMessage)
}

// toolDescribesClients prints quotas, and the passwords of users unless only some of their clients are
// asked for.
func toolDescribesClients(ctx context.Context, terminal Terminal, client *admin.Client, entities []admin.Entity) error {
	quotas, err := admin.DescribeQuotas(ctx, client, entities)
	if err != nil {
		return err
	}
	for _, quota := range quotas {
		fmt.Fprintln(terminal.Out, quotaText(quota))
	}
	name := entities[0].Name
	if entities[0].Kind != "users" || len(entities) > 1 || name != nil && *name == "" {
		return nil
	}
	var names []string
	if name != nil {
		names = []string{*name}
	}
	users, err := client.DescribeUserSCRAMs(ctx, names...)
	if err != nil {
		return err
	}
	for _, user := range users.Sorted() {
		if errors.Is(user.Err, kerr.ResourceNotFound) { // the user has no password
			continue
		}
		if user.Err != nil {
			return admin.Refused(user.Err, user.ErrMessage)
		}
		var texts []string
		for _, credential := range user.CredInfos {
			texts = append(texts, fmt.Sprintf("%s=iterations=%d", credential.Mechanism, credential.Iterations))
		}
		fmt.Fprintf(terminal.Out, "SCRAM credential configs for user-principal '%s' are %s\n", user.User, strings.Join(texts, ", "))
	}
	return nil
}

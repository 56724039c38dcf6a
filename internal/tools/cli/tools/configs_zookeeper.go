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
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/security/authentication"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

// kafka-configs --zookeeper reads and writes the znodes itself. As in Kafka 3.9, it serves only what a broker may need
// before it can start: the SCRAM passwords of users, and the settings of brokers that do not run.

// deprecation begins the output of Apache's tool. Scripts skip these lines by their number.
const deprecation = "Warning: --zookeeper is deprecated and will be removed in a future version of Kafka.\n" +
	"Use --bootstrap-server instead to specify a broker to connect to.\n"

// storedEntity is a user or a broker, or the default of all.
type storedEntity struct {
	kind string
	name *string // nil: the default
}

func (e storedEntity) node() string { return registry.EntityNode(e.name) }

func (e storedEntity) String() string {
	kind := e.kind
	if kind == registry.Users {
		kind = "user-principal"
	}
	if e.name == nil {
		return "default " + kind
	}
	return fmt.Sprintf("%s '%s'", kind, *e.name)
}

// storedEntityOf returns the entity that the options name. everyUser means that they name the kind users alone.
func storedEntityOf(entities []admin.Entity) (entity storedEntity, everyUser bool, err error) {
	for _, e := range entities {
		if e.Kind != registry.Users && e.Kind != "brokers" {
			return entity, false, usageError("Invalid entity type " + e.Kind + ": --zookeeper is only for users and brokers; use --bootstrap-server")
		}
	}
	kind, name := entities[0].Kind, entities[0].Name
	switch {
	case name == nil && kind == "brokers":
		return entity, false, usageError("With --zookeeper, name one broker with --entity-name, or give --entity-default")
	case name == nil || *name == "":
		return storedEntity{kind: kind}, name == nil, nil
	case kind == "brokers":
		id, err := strconv.ParseInt(*name, 10, 32)
		if err != nil {
			return entity, false, usageError("The entity name for brokers must be a valid integer broker id, but it is: " + *name)
		}
		name = new(strconv.FormatInt(id, 10)) // broker 1 would not read /config/brokers/01
	}
	return storedEntity{kind, name}, false, nil
}

func runConfigsInEnsemble(ctx context.Context, terminal Terminal, args *arguments, entities []admin.Entity) error {
	entity, everyUser, err := storedEntityOf(entities)
	if err != nil {
		return err
	}
	fmt.Fprint(terminal.Out, deprecation)
	added, deleted, err := changesOf(args)
	if err != nil {
		return err
	}
	added, err = entity.asStored(added, deleted)
	if err != nil {
		return err
	}
	session, err := connectAsBroker(ctx, args)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
	ctx, cancel := context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	if args.has("alter") {
		err = alterStored(ctx, terminal, session, entity, added, deleted)
	} else {
		err = describeStored(ctx, terminal, session, entity, everyUser)
	}
	if errors.Is(err, jute.NoAuth) {
		return fmt.Errorf("%w. %s", err, loginAsBroker)
	}
	return err
}

// connectAsBroker begins a session. As in Apache's tool, a login or a certificate protects the znodes that it creates.
func connectAsBroker(ctx context.Context, args *arguments) (*zkclient.Client, error) {
	properties, err := shellProperties("KAFKA_OPTS", args.text("zk-tls-config-file"))
	if err != nil {
		return nil, err
	}
	client, err := admin.ZooKeeperClient(properties)
	if err != nil {
		return nil, err
	}
	security, _ := config.ParseZooKeeperClient(properties) // ZooKeeperClient has checked them
	if security.HasIdentity() {
		client.ACL = registry.ProtectedACL
	}
	client.Servers = args.text("zookeeper")
	ctx, cancel := context.WithTimeout(ctx, ensembleWait)
	defer cancel()
	return zkclient.Connect(ctx, client)
}

// ensembleWait is that of Apache's tool. Scripts start ZooKeeper, and create the first user without waiting for it.
const ensembleWait = 30 * time.Second

var settingName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

// asStored checks a change, and returns the added settings with their passwords hashed or encrypted.
func (e storedEntity) asStored(added map[string]string, deleted []string) (map[string]string, error) {
	names := slices.Sorted(maps.Keys(added))
	for _, name := range names {
		if !settingName.MatchString(name) { // not shown: it may be the rest of a password with a comma
			return nil, usageError("Invalid character found for a config key: use letters, digits and . _ -")
		}
	}
	if e.kind == "brokers" {
		stored, err := config.ForStoppedBroker(added, e.name == nil)
		if err != nil {
			return nil, usageError(err.Error())
		}
		return stored, nil
	}
	for _, name := range slices.Concat(names, deleted) {
		if _, isPassword := scramMechanisms[name]; !isPassword {
			return nil, usageError("With --zookeeper, only the SCRAM credentials of a user can be changed. For " + name + ", use --bootstrap-server")
		}
	}
	if e.name == nil && len(added) > 0 {
		return nil, usageError("The default of all users cannot have a password: name a user")
	}
	stored := map[string]string{}
	for _, mechanism := range names {
		password, iterations, err := parsePassword(mechanism, added[mechanism])
		if err != nil {
			return nil, err
		}
		stored[mechanism] = authentication.EncodeKeys(authentication.NewKeys(mechanism, password, int(iterations)))
	}
	return stored, nil
}

// checkStopped returns an error if the entity is a broker that runs, or the default while any broker runs.
func (e storedEntity) checkStopped(ctx context.Context, znodes *registry.Registry) error {
	if e.kind != "brokers" {
		return nil
	}
	running, err := znodes.Brokers(ctx, false)
	if err != nil {
		return err
	}
	isAffected := func(b cluster.Broker) bool { return e.name == nil || *e.name == strconv.Itoa(int(b.ID)) }
	if i := slices.IndexFunc(running, isAffected); i >= 0 {
		return usageError(fmt.Sprintf("--bootstrap-server option must be specified: broker %d is running, and --zookeeper is only for stopped brokers", running[i].ID))
	}
	return nil
}

func alterStored(ctx context.Context, terminal Terminal, session *zkclient.Client, entity storedEntity, added map[string]string, deleted []string) error {
	znodes := registry.New(session, nil)
	if err := entity.checkStopped(ctx, znodes); err != nil {
		return err
	}
	err := znodes.EditEntityConfig(ctx, entity.kind, entity.node(), func(settings map[string]string) (map[string]string, error) {
		unknown := slices.DeleteFunc(slices.Clone(deleted), func(name string) bool { return has(settings, name) })
		if len(unknown) > 0 {
			return nil, usageError("Invalid config(s): " + strings.Join(unknown, ","))
		}
		maps.Copy(settings, added)
		maps.DeleteFunc(settings, func(name, _ string) bool { return slices.Contains(deleted, name) })
		return settings, nil
	})
	if errors.Is(err, registry.ErrNoNode) { // like Apache's tool, this one does not create it: it may be a typing error
		return usageError("The chroot in --zookeeper does not exist: correct it, or create it with zookeeper-shell HOST:PORT create /CHROOT")
	}
	if err != nil {
		return err
	}
	if ignored := config.NotApplied(added); entity.kind == "brokers" && len(ignored) > 0 {
		fmt.Fprintf(terminal.Err, "WARN: a broker of understudy takes %s only from its server.properties; check that file with understudy doctor\n",
			strings.Join(ignored, ", "))
	}
	fmt.Fprintf(terminal.Out, "Completed updating config for entity: %s.\n", entity)
	return nil
}

// describeStored prints the settings as they are stored: of a password, the hash or the encrypted text.
func describeStored(ctx context.Context, terminal Terminal, session *zkclient.Client, entity storedEntity, everyUser bool) error {
	znodes := registry.New(session, nil)
	if err := entity.checkStopped(ctx, znodes); err != nil {
		return err
	}
	nodes := []string{entity.node()}
	if everyUser {
		var err error
		nodes, err = znodes.Entities(ctx, registry.Users)
		if err != nil {
			return err
		}
	}
	for _, node := range nodes {
		settings, err := znodes.EntityConfig(ctx, entity.kind, node)
		if err != nil {
			return err
		}
		if everyUser && len(settings) == 0 { // only the user's client ids have quotas
			continue
		}
		names := slices.Sorted(maps.Keys(settings))
		hashOrder(names, 16, hashText)
		var texts []string
		for _, name := range names {
			texts = append(texts, name+"="+settings[name])
		}
		fmt.Fprintf(terminal.Out, "Configs for %s are %s\n", storedEntity{entity.kind, registry.EntityName(node)}, strings.Join(texts, ","))
	}
	return nil
}

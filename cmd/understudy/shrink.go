package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/process/container"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

const (
	readTimeout   = 20 * time.Second // to connect to the ensemble, and to read it
	reconfigBound = time.Minute
)

// shrinking is a cluster whose servers have the numbers from 1, and which is to lose its last ones.
type shrinking struct {
	brokers, coordinators int              // coordinators is 0 if all members of the ensemble stay
	listener              cluster.Endpoint // between the brokers after the upgrade
	leaving               []string         // the hosts of the first broker and the first coordinator that would be lost
	members               []string         // the server.N lines after the upgrade
	minimum               int              // the min.insync.replicas that the chart chooses; 0 if the operator has set it
	before                installed
	lookup                func(ctx context.Context, host string) ([]string, error)
}

// installed is what the chart has recorded of the release before the upgrade. A number is 0 if it is unknown.
type installed struct{ brokers, minimum int }

func shrinkCommand() *cobra.Command {
	s := shrinking{lookup: net.DefaultResolver.LookupHost}
	cmd := &cobra.Command{
		Use:   "shrink --brokers N [--coordinators N]",
		Short: "Prepare a cluster for the loss of its servers with higher numbers",
		Long: `Fails if a broker with a higher number has replicas, or if the running brokers lack the listener that brokers are to use
between them. Otherwise it takes the coordinators with higher numbers out of the ensemble. It connects with the variables
and files of a broker's container. The Helm chart runs it before each upgrade.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if s.brokers < 1 || s.coordinators < 1 && cmd.Flags().Changed("coordinators") {
				return errors.New("give --brokers and --coordinators: how many stay, 1 or more")
			}
			// The chart writes numbers. Without its ConfigMap they are unset, which gives 0: unknown.
			s.before.brokers, _ = strconv.Atoi(os.Getenv("UNDERSTUDY_INSTALLED_BROKERS"))
			s.before.minimum, _ = strconv.Atoi(os.Getenv("UNDERSTUDY_INSTALLED_MINIMUM"))
			plan, err := container.Read(container.Kafka, variables(), os.DirFS("/"))
			if err != nil {
				return err
			}
			settings, _, err := config.ParseBroker(plan.Broker, false)
			if err != nil {
				return err
			}
			for _, listener := range settings.Listeners {
				if listener.Listener == settings.InterBrokerListener {
					s.listener = listener
				}
			}
			ensemble, err := ensembleOfBroker(settings)
			if err != nil {
				return err
			}
			return s.run(cmd.Context(), ensemble, cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&s.brokers, "brokers", 0, "how many brokers stay")
	cmd.Flags().IntVar(&s.coordinators, "coordinators", 0, "how many coordinators stay (default: all)")
	cmd.Flags().IntVar(&s.minimum, "minimum", 0,
		"the new default of min.insync.replicas. If it rises, no partition may need all its replicas because of that")
	cmd.Flags().StringArrayVar(&s.members, "member", nil,
		"the server.N line of a coordinator; can be repeated. The ensemble then adds those that run, or admits their hosts")
	cmd.Flags().StringArrayVar(&s.leaving, "leaving", nil,
		"a host that would be lost; can be repeated. If none of them exists, an ensemble that does not answer is no failure")
	return cmd
}

// ensembleOfBroker returns how a broker connects to its ensemble.
func ensembleOfBroker(settings *config.Broker) (ensemble zkclient.Config, err error) {
	ensemble = zkclient.Config{Servers: settings.ZooKeeperConnect, User: settings.ZooKeeperUser, Password: settings.ZooKeeperPassword}
	if settings.ZooKeeperTLS != nil {
		endpoint, err := keystore.NewEndpoint(*settings.ZooKeeperTLS, slog.New(slog.DiscardHandler))
		if err != nil {
			return ensemble, fmt.Errorf("TLS to ZooKeeper: %w", err)
		}
		ensemble.Dial = func(ctx context.Context, address string) (net.Conn, error) { return endpoint.Dial(ctx, "tcp", address) }
	}
	if settings.ZooKeeperKerberos != nil {
		ensemble.Kerberos, err = kerberos.New(*settings.ZooKeeperKerberos)
	}
	return ensemble, err
}

func (s shrinking) run(ctx context.Context, ensemble zkclient.Config, out io.Writer) error {
	reading, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	client, err := zkclient.Connect(reading, ensemble)
	if err != nil {
		return s.withoutEnsemble(ctx, err, out)
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	topics, err := readReplicas(reading, client)
	if err != nil {
		return s.withoutEnsemble(ctx, err, out)
	}
	if err := cmp.Or(s.checkBrokers(topics), s.checkListener(reading, client), s.checkMinimum(reading, client, topics)); err != nil {
		return err
	}
	if s.coordinators == 0 {
		fmt.Fprintf(out, "The cluster needs no broker after number %d.\n", s.brokers)
		return nil
	}
	if err := s.removeMembers(ctx, client, out); err != nil {
		return err
	}
	s.inviteMembers(ctx, client, out)
	return nil
}

// inviteMembers names the new members in a reconfig. That fails if they do not run yet, but the leader admits
// their hosts from then on. Otherwise they would wait for the old members' restart, which waits until they are ready.
// They do run if an upgrade has failed after removeMembers. Then no pod restarts, and only this reconfig adds them again.
func (s shrinking) inviteMembers(ctx context.Context, client *zkclient.Client, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, reconfigBound)
	defer cancel()
	result := client.Do(ctx, zkclient.GetConfig(false))
	grows := slices.ContainsFunc(s.members, func(line string) bool {
		key, _, _ := strings.Cut(line, "=")
		return !strings.Contains(string(result.Data), key+"=")
	})
	if result.Err == nil && grows { // only a whole list may have lines without a client port
		result = client.Do(ctx, zkclient.Reconfig(jute.ReconfigRequest{NewMembers: strings.Join(s.members, ","), CurrentConfigID: -1}))
	}
	if result.Err != nil && !errors.Is(result.Err, jute.NewConfigNoQuorum) {
		fmt.Fprintf(out, "New coordinators are not announced: %v. If they do not become ready, restart the old ones, one at a time.\n", result.Err)
	}
}

// checkListener fails if brokers run and none has the new listener. The first restarted broker would never become
// ready, and the others would keep their old protocol. One broker with it is enough: the upgrade may be a repair.
func (s shrinking) checkListener(ctx context.Context, client *zkclient.Client) error {
	if s.brokers == 1 || s.listener.Listener == "" {
		return nil
	}
	var refusal error
	for id := range cluster.BrokerID(s.brokers) {
		result := client.Do(ctx, zkclient.GetData(registry.BrokerPath(id+1), false))
		if errors.Is(result.Err, jute.NoNode) {
			continue
		}
		if result.Err != nil {
			return fmt.Errorf("read the listeners of broker %d: %w", id+1, result.Err)
		}
		broker, err := registry.DecodeBroker(id+1, result.Data)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(broker.Endpoints, func(e cluster.Endpoint) bool {
			return e.Listener == s.listener.Listener && e.Protocol == s.listener.Protocol
		}) {
			return nil
		}
		refusal = fmt.Errorf("the running brokers have no listener %s with the protocol %s, so they cannot change one at a time: "+
			"stop them with `kubectl delete statefulset RELEASE-broker --cascade=foreground`, which keeps their data, and try again",
			s.listener.Listener, s.listener.Protocol)
	}
	return refusal
}

// withoutEnsemble lets an upgrade pass that drops no server: it may be the repair of the ensemble.
func (s shrinking) withoutEnsemble(ctx context.Context, cause error, out io.Writer) error {
	unknown := len(s.leaving) == 0 || s.before.brokers > s.brokers // a pod that does not run has no host
	for _, host := range s.leaving {
		_, err := s.lookup(ctx, host)
		if failure, isDNS := errors.AsType[*net.DNSError](err); !isDNS || !failure.IsNotFound {
			unknown = true
		}
	}
	if unknown {
		return fmt.Errorf("no server may be dropped while the ensemble cannot be read; repair it first, with the present number of servers: %w", cause)
	}
	fmt.Fprintf(out, "No running server is dropped. The ensemble cannot be read: %v\n", cause)
	return nil
}

// replicas has the brokers of each partition, by the topic's name and the partition's name.
type replicas map[string]map[string][]cluster.BrokerID

func readReplicas(ctx context.Context, client *zkclient.Client) (replicas, error) {
	if err := client.Do(ctx, zkclient.Sync("/")).Err; err != nil {
		return nil, err
	}
	topics := client.Do(ctx, zkclient.Children(registry.PathTopics, false))
	if topics.Err != nil && !errors.Is(topics.Err, jute.NoNode) {
		return nil, topics.Err
	}
	var reads []zkclient.Op
	for _, topic := range topics.Children {
		reads = append(reads, zkclient.GetData(registry.TopicPath(topic), false))
	}
	all := replicas{}
	for i, result := range client.DoAll(ctx, reads) {
		if errors.Is(result.Err, jute.NoNode) {
			continue
		}
		if result.Err != nil {
			return nil, result.Err
		}
		name := topics.Children[i]
		topic, err := registry.DecodeTopic(name, result.Data)
		if err != nil {
			return nil, err
		}
		all[name] = map[string][]cluster.BrokerID{}
		for number, assignment := range topic.Partitions {
			all[name][fmt.Sprintf("%s-%d", name, number)] = assignment.Replicas
		}
	}
	return all, nil
}

// checkMinimum fails if a higher default of min.insync.replicas would take the last spare replica from a partition.
func (s shrinking) checkMinimum(ctx context.Context, client *zkclient.Client, topics replicas) error {
	if s.before.minimum == 0 || s.minimum <= s.before.minimum {
		return nil
	}
	var tight []string
	for topic, partitions := range topics {
		var found []string
		for name, brokers := range partitions {
			if len(brokers) > s.before.minimum && len(brokers) <= s.minimum {
				found = append(found, name)
			}
		}
		if len(found) == 0 {
			continue
		}
		overruled, err := setsMinimum(ctx, client, registry.TopicConfigPath(topic), registry.ConfigPath("brokers", "<default>"))
		if err != nil {
			return err
		}
		if !overruled {
			tight = append(tight, found...)
		}
	}
	if len(tight) == 0 {
		return nil
	}
	return fmt.Errorf("min.insync.replicas would rise to %d, so that partitions (%d, such as %s) would refuse acks=all during each restart: "+
		`add --set 'brokers.config.min\.insync\.replicas=%d', and keep it until `+"`understudy cluster balance TOPIC --replicas %d` has given them more replicas",
		s.minimum, len(tight), slices.Min(tight), s.before.minimum, s.minimum+1)
}

// setsMinimum reports whether one of the stored configurations has min.insync.replicas.
func setsMinimum(ctx context.Context, client *zkclient.Client, paths ...string) (bool, error) {
	for _, path := range paths {
		result := client.Do(ctx, zkclient.GetData(path, false))
		if errors.Is(result.Err, jute.NoNode) {
			continue
		}
		if result.Err != nil {
			return false, fmt.Errorf("read %s: %w", path, result.Err)
		}
		if values, err := registry.DecodeConfig(path, result.Data); err != nil || values["min.insync.replicas"] != "" {
			return err == nil, err
		}
	}
	return false, nil
}

// checkBrokers fails if a leaving broker has replicas, whether it runs or not.
func (s shrinking) checkBrokers(topics replicas) error {
	stranded := map[cluster.BrokerID][]string{}
	for _, partitions := range topics {
		for name, brokers := range partitions {
			for _, broker := range brokers {
				if int(broker) > s.brokers {
					stranded[broker] = append(stranded[broker], name)
				}
			}
		}
	}
	if len(stranded) == 0 {
		return nil
	}
	var reasons, numbers []string
	for _, broker := range slices.Sorted(maps.Keys(stranded)) {
		partitions := stranded[broker]
		reasons = append(reasons, fmt.Sprintf("broker %d has replicas (%d, such as %s)", broker, len(partitions), slices.Min(partitions)))
		numbers = append(numbers, strconv.Itoa(int(broker)))
	}
	return fmt.Errorf("%s: move them first, with `understudy broker retire %s`", strings.Join(reasons, ", "), strings.Join(numbers, " "))
}

// removeMembers changes the ensemble by reconfig. Without it, the members that stay may be no majority.
func (s shrinking) removeMembers(ctx context.Context, client *zkclient.Client, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, reconfigBound)
	defer cancel()
	for {
		result := client.Do(ctx, zkclient.GetConfig(false))
		surplus := strings.Join(membersAbove(s.coordinators, string(result.Data)), ",")
		if result.Err == nil && surplus == "" {
			fmt.Fprintf(out, "The cluster needs no broker after number %d, and no coordinator after number %d.\n", s.brokers, s.coordinators)
			return nil
		}
		if result.Err == nil {
			result = client.Do(ctx, zkclient.Reconfig(jute.ReconfigRequest{Leaving: surplus, CurrentConfigID: -1}))
		}
		switch err := result.Err; {
		case err == nil:
		case errors.Is(err, jute.ReconfigDisabled):
			return errors.New("the coordinators run without reconfigEnabled=true: upgrade first without a change of their number")
		case errors.Is(err, jute.NoAuth):
			return errors.New("the brokers may not remove coordinators: upgrade first with their identity as the coordinators' " +
				"superUser or X509AuthenticationProvider.superUser, or with skipACL=yes")
		case ctx.Err() != nil || errors.Is(err, jute.BadArguments) || errors.Is(err, zkclient.ErrSessionExpired):
			return fmt.Errorf("remove the coordinators after number %d: %w", s.coordinators, err)
		default: // an election, or a member that is still catching up
			time.Sleep(time.Second)
		}
	}
}

// membersAbove returns the numbers in the text of /zookeeper/config that are higher than last.
func membersAbove(last int, list string) []string {
	var numbers []string
	for line := range strings.Lines(list) {
		key, _, _ := strings.Cut(line, "=")
		if number, err := strconv.Atoi(strings.TrimPrefix(key, "server.")); err == nil && number > last {
			numbers = append(numbers, strconv.Itoa(number))
		}
	}
	return numbers
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/socket"
	"understudy/internal/streaming/journal"
)

// ClusterState is what doctor knows of a cluster.
type ClusterState struct {
	servers     string // as the user gave them, for remedies
	Metadata    kadm.Metadata
	Brokers     []int32
	Controller  int32 // negative: none
	Topics      []Topic
	Settings    map[int32]map[string]kadm.Config // by broker and name
	unanswered  map[int32]error                  // why brokers are missing from Settings
	Ends        *Ends                            // of all logs
	Directories []kadm.DescribedLogDir
	folders     []folder
	spaces      []dirSpace
	Members     []MemberState
	unreachable []journal.Unreachable // running brokers that others cannot connect to
	Deletions   map[int32][]string    // the topics whose deletion waits for a broker that is down
	Hidden      []string              // what the user may not see
	Sight       Sight                 // whether Topics has all topics
	outdated    []int32               // brokers whose metadata are behind
	unread      []string              // what brokers that run have failed to tell
	ReportsErr  error                 // why the ensemble's reports of brokers and elections are missing

	at               time.Time // when the brokers were asked
	readers          *Readers  // nil: not read
	unresponsive     journal.Verdict
	silences         []journal.Silence
	lossyElections   []journal.Event
	partialElections []journal.Event
}

// Examine reads all that Diagnose checks: what ReadCluster reads, the consumers, and the metadata of every broker.
func Examine(ctx context.Context, client *Client, to Connection) (*ClusterState, error) {
	state, err := readCluster(ctx, client, to, true)
	if err == nil {
		state.readOutdated(ctx, client)
	}
	return state, err
}

// readConsumers adds the progress of all groups, and the open transactions.
func (s *ClusterState) readConsumers(ctx context.Context, client *Client) {
	groups, silent, err := ListReachableGroups(ctx, client)
	if err != nil {
		silent = slices.Clone(s.Brokers)
	}
	s.noteUnread("the groups", silent)
	names := make([]string, len(groups))
	for i, group := range groups {
		names[i] = group.Name
	}
	s.readers = ReadReaders(ctx, client, WithoutLeaders(s.Topics, s.unanswered), names...)
	s.noteUnread("some offsets", s.leadersWithout(s.readers.First, s.readers.End, s.readers.stable, s.Ends.Offsets))
	var failed []string
	for _, name := range slices.Sorted(maps.Keys(s.readers.failedGroups)) {
		if errors.Is(s.readers.failedGroups[name], kerr.GroupAuthorizationFailed) {
			s.Hidden = append(s.Hidden, "the offsets of group "+name)
		} else {
			failed = append(failed, name)
		}
	}
	if len(failed) > 0 {
		s.unread = append(s.unread, "the offsets of group "+Some(failed))
	}
}

// noteUnread notes the brokers that have failed to tell something. Those that answer nothing have a finding of their own.
func (s *ClusterState) noteUnread(what string, brokers []int32) {
	brokers = slices.DeleteFunc(brokers, func(id int32) bool { return !s.Runs(id) || s.unanswered[id] != nil })
	if len(brokers) > 0 {
		s.unread = append(s.unread, what+" of "+BrokerList(brokers))
	}
}

// ReadCluster asks the brokers and the ensemble for their state. It leaves out brokers that do not
// answer, and what the user may not see.
func ReadCluster(ctx context.Context, client *Client, to Connection) (*ClusterState, error) {
	return readCluster(ctx, client, to, false)
}

func readCluster(ctx context.Context, client *Client, to Connection, withConsumers bool) (*ClusterState, error) {
	state, err := readBrokers(ctx, client, withConsumers)
	if err != nil {
		return nil, err
	}
	state.servers = to.Servers
	ensemble, err := ZooKeeperClient(to.ZooKeeper)
	if err != nil {
		return nil, err
	}
	ensemble.Servers = cmp.Or(ensemble.Servers, zookeeperConnect(state.Settings))
	state.Members = AskEnsemble(ctx, ensemble)
	if state.ReportsErr = state.readReports(ctx, client, ensemble); errors.Is(state.ReportsErr, ErrOtherCluster) {
		state.Members = nil
	}
	return state, nil
}

// ReadBrokers is the part of Examine that needs no connection to the ensemble.
func ReadBrokers(ctx context.Context, client *Client) (*ClusterState, error) {
	return readBrokers(ctx, client, true)
}

func readBrokers(ctx context.Context, client *Client, withConsumers bool) (*ClusterState, error) {
	state, err := ReadMetadata(ctx, client)
	if err != nil {
		return nil, err
	}
	_ = socket.Await(ctx, state.Addresses()) // a name that fails is a finding below
	state.at = time.Now()
	state.Settings, state.unanswered, err = brokerSettings(ctx, client, state.Brokers)
	if err := state.hide(err, "the settings of the brokers"); err != nil {
		return nil, err
	}
	state.Ends = state.ReadEnds(ctx, client)
	asking, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	directories, err := client.DescribeAllLogDirs(asking, nil)
	if err := state.hide(err, "their log directories"); err != nil && !errors.As(err, new(*kadm.ShardErrors)) {
		return nil, err
	}
	folders, failed := readFolders(asking, client)
	state.Directories, state.folders = directories.Sorted(), folders
	state.spaces = readSpace(asking, client)
	state.noteUnread("the log directories", failed)
	state.dropNewFolders(asking, client)
	stored := make([]string, len(state.folders))
	for i := range state.folders {
		stored[i] = state.folders[i].topic
	}
	state.Sight = state.ReadSight(ctx, client, stored)
	if withConsumers {
		state.readConsumers(ctx, client)
	}
	// This comes last. A broker without its ensemble does not answer it, nor later requests on the same connection.
	if err := state.readTopics(ctx, client); err != nil {
		return nil, err
	}
	return state, nil
}

// leadersWithout returns the leaders of the partitions of which an offset is not known.
func (s *ClusterState) leadersWithout(offsets ...LogOffsets) (leaders []int32) {
	for i := range s.Topics {
		for _, p := range s.Topics[i].Partitions {
			if slices.ContainsFunc(offsets, func(o LogOffsets) bool { return o.Of(p.Topic, p.Partition) < 0 }) {
				leaders = append(leaders, p.Leader)
			}
		}
	}
	return leaders
}

// hide notes that the user may not see something. It returns any other error.
func (s *ClusterState) hide(err error, what string) error {
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		s.Hidden = append(s.Hidden, what)
		return nil
	}
	return err
}

// Gaps describes what running brokers have not told.
func (s *ClusterState) Gaps() (gaps []string) {
	if !s.Sight.Whole() {
		gaps = append(gaps, "replicas can be missing here, because "+s.Sight.Gap())
	}
	if len(s.unanswered) > 0 {
		gaps = append(gaps, "there is no answer from "+BrokerList(slices.Collect(maps.Keys(s.unanswered))))
	}
	if len(s.unread) > 0 {
		gaps = append(gaps, "these could not be read: "+strings.Join(s.unread, "; "))
	}
	return gaps
}

// checkGaps says what could not be checked, so that the lack of a finding is not taken for health.
func (s *ClusterState) checkGaps() Findings {
	var found Findings
	if len(s.Sight.Hidden) > 0 {
		found.add(Warning, "Not all partitions are checked, because "+s.Sight.Gap()+".", "Use "+SightRemedy+".").Kind = Incomplete
	} else if !s.Sight.Whole() {
		found.add(Note, "The checks may be incomplete, because "+s.Sight.Gap()+".", "Use "+SightRemedy+".").Kind = Incomplete
	}
	if len(s.Hidden) > 0 {
		found.add(Note, "The checks are incomplete, because this user may not see "+Some(s.Hidden)+".",
			"Use a user with the rights Describe and DescribeConfigs on the cluster and all topics.").Kind = Incomplete
	}
	if len(s.unread) > 0 {
		found.add(Note, "The checks are incomplete, because these could not be read: "+strings.Join(s.unread, "; ")+".",
			"Look again in a moment. If it stays so, look for errors in the logs of the brokers.").Kind = Incomplete
	}
	if s.ReportsErr != nil {
		found.add(Note, fmt.Sprintf("It is not known whether brokers answer each other, or whether elections have lost records. "+
			"The coordinators have that, and it could not be read: %v.", s.ReportsErr),
			"Run doctor where it reaches the coordinators. A profile can have their zookeeper.connect, TLS and a login.")
	}
	return found
}

// brokerTimeout is how long a broker may take to describe itself. One that died just now is still in the
// metadata.
const brokerTimeout = 3 * time.Second

// brokerSettings returns the settings of brokers, by their name. For each broker that does not answer, it
// returns the error: INVALID_REQUEST if another broker answers at its address. err means that brokers have answered,
// but the user may not see their settings.
func brokerSettings(ctx context.Context, client *Client, brokers []int32) (all map[int32]map[string]kadm.Config, unanswered map[int32]error, err error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	settings, errs := make([]map[string]kadm.Config, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers { // in one call, kadm would drop all results if one broker denies the access
		asking.Go(func() { settings[i], errs[i] = settingsOfBroker(ctx, client, id) })
	}
	asking.Wait()
	all, unanswered = map[int32]map[string]kadm.Config{}, map[int32]error{}
	for i, id := range brokers {
		switch {
		case errs[i] == nil:
			all[id] = settings[i]
		case errors.Is(errs[i], kerr.ClusterAuthorizationFailed):
			err = errs[i]
		default:
			unanswered[id] = errs[i]
		}
	}
	return all, unanswered, err
}

func settingsOfBroker(ctx context.Context, client *Client, id int32) (map[string]kadm.Config, error) {
	described, err := client.DescribeBrokerConfigs(ctx, id)
	if failed := (&kadm.ShardErrors{}); errors.As(err, &failed) {
		return nil, failed.Errs[0].Err
	} else if err != nil {
		return nil, err
	}
	if len(described) != 1 {
		return nil, errors.New("the answer has no settings")
	}
	settings := map[string]kadm.Config{}
	for _, setting := range described[0].Configs {
		settings[setting.Key] = setting
	}
	return settings, described[0].Err
}

// zookeeperConnect returns where the ensemble is, with the chroot; "" in a cluster without one.
func zookeeperConnect(settings map[int32]map[string]kadm.Config) string {
	for _, id := range slices.Sorted(maps.Keys(settings)) {
		if connect := settings[id]["zookeeper.connect"]; connect.MaybeValue() != "" {
			return connect.MaybeValue()
		}
	}
	return ""
}

// Diagnose returns what is wrong with a cluster, most urgent first.
func (s *ClusterState) Diagnose() Findings {
	var open []OpenTransaction
	if s.readers != nil {
		open = s.readers.Transactions
	}
	return slices.Concat(
		CheckEnsemble(s.Members), s.checkController(), s.checkTruncations(), s.checkElections(), s.CheckGroups(s.readers),
		checkSpace(s.spaces, s.unresponsive),
		s.checkPartitions(), s.checkDirectories(), s.checkFolders(), s.checkAddresses(), s.checkOutdated(), s.checkBrokers(),
		s.checkDeletions(), s.checkLimits(), s.checkTokens(), CheckConnections(s.unreachable), CheckUnresponsive(s.unresponsive),
		CheckLinks(s.Brokers, s.unresponsive, s.silences), s.CheckTransactions(open, s.at, transactionNoteAge), s.checkGaps(),
	).Sorted()
}

func (s *ClusterState) checkController() Findings {
	var found Findings
	if s.Controller < 0 {
		found.add(Critical, "No broker is the controller, so no partition can get a new leader.", "Check the coordinators, and look for zookeeper in the logs of the brokers.")
	}
	return found
}

// fullPercent is how full a disk is when doctor warns.
const fullPercent = 90

// isFull reports whether too little is left of a disk. Negative sizes are unknown.
func isFull(total, usable int64) bool { return total > 0 && usable*100 < total*(100-fullPercent) }

func (s *ClusterState) checkDirectories() Findings {
	var found Findings
	for _, d := range s.Directories {
		switch {
		case d.Err != nil:
			found.add(Critical, fmt.Sprintf("Broker %d cannot use its log directory %s: %v.", d.Broker, d.Dir, d.Err), "Check the disk and the log of the broker. After the repair, restart the broker.")
		case slices.ContainsFunc(s.spaces, func(of dirSpace) bool { return of.Full && of.broker == d.Broker && of.dir == d.Dir }):
			// checkSpace or the verdict reports it.
		case isFull(d.TotalBytes, d.UsableBytes):
			found.add(Warning, fmt.Sprintf("The disk of broker %d with %s is %d %% full.", d.Broker, d.Dir, 100-d.UsableBytes*100/d.TotalBytes), "Shorten the retention of large topics, move partitions to other brokers, or enlarge the disk.")
		}
	}
	return found
}

// ownSettings are those that differ between brokers, as a prefix or a whole name.
var ownSettings = []string{
	"broker.", "node.id", "listener", "advertised.", "log.dir", CordonedLogDirs, "understudy.http.address", "control.plane.",
	"ssl.key", "sasl.jaas", "zookeeper.ssl.key",
}

func (s *ClusterState) checkBrokers() Findings {
	var found Findings
	names := map[string]bool{}
	for _, settings := range s.Settings {
		for name, setting := range settings {
			own := slices.ContainsFunc(ownSettings, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
			if !own && !setting.Sensitive && setting.Source != kmsg.ConfigSourceDefaultConfig {
				names[name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		values := map[string][]int32{}
		for _, id := range slices.Sorted(maps.Keys(s.Settings)) {
			if setting, known := s.Settings[id][name]; known {
				values[setting.MaybeValue()] = append(values[setting.MaybeValue()], id)
			}
		}
		if len(values) < 2 {
			continue
		}
		var texts []string
		for _, value := range slices.Sorted(maps.Keys(values)) {
			texts = append(texts, fmt.Sprintf("%s (%s)", cmp.Or(value, "nothing"), BrokerList(values[value])))
		}
		found.add(Note, "Brokers have different values of "+name+": "+strings.Join(texts, ", ")+".", "Write the same into each server.properties, and restart one broker at a time.")
	}
	return found
}

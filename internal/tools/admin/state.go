package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/socket"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
)

// ClusterState is what the tools know of a cluster.
type ClusterState struct {
	Servers     string // as the user gave them, for remedies
	Profile     string // likewise: see Connection
	Metadata    kadm.Metadata
	Brokers     []int32
	Controller  int32 // negative: none
	Topics      []Topic
	Settings    map[int32]map[string]kadm.Config // by broker and name
	Unanswered  map[int32]error                  // why brokers are missing from Settings
	Ends        *Ends                            // of all logs
	Directories []LogDir
	Folders     []Folder
	Strays      []KeptCopy // see cluster.Stray
	Spaces      []DirSpace
	Members     []MemberState
	Unreachable []journal.Unreachable // running brokers that others cannot connect to
	Displaced   []journal.Holding     // service addresses that are not with their owners
	Deletions   map[int32][]string    // the topics whose deletion waits for a broker that is down or replaced
	Hidden      []string              // what the user may not see
	Sight       Sight                 // whether Topics has all topics
	Outdated    []int32               // brokers whose metadata are behind
	Isolated    bool                  // the metadata are from a broker that hears neither the ensemble nor the others
	Unread      []string              // what brokers that run have failed to tell
	ReportsErr  error                 // why the ensemble's reports of brokers and elections are missing

	At               time.Time    // when the brokers were asked
	Readers          *Readers     // nil: not read
	Standby          *plan.Answer // nil: the cluster is active
	Unresponsive     journal.Verdict
	Sick             journal.Sickness
	Silences         []journal.Silence
	Waves            []journal.Wave // the whole journal
	LossyElections   []journal.Event
	PartialElections []journal.Event

	Tiers        map[string]TopicTiers        // of the topics that use tiered storage
	TierSettings map[string]map[string]string // retention and segment.bytes in effect, of these and of RemoteMetadataTopic
}

// Examine reads all that doctor checks: what ReadCluster reads, the consumers, and the metadata of every broker.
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
	s.Readers = ReadReaders(ctx, client, WithoutLeaders(s.Topics, s.Unanswered), names...)
	for _, group := range groups {
		s.Readers.Idle[group.Name] = group.State == "Empty"
	}
	s.noteUnread("some offsets", s.leadersWithout(s.Readers.First, s.Readers.End, s.Readers.stable, s.Ends.Offsets))
	var failed []string
	for _, name := range slices.Sorted(maps.Keys(s.Readers.failedGroups)) {
		if errors.Is(s.Readers.failedGroups[name], kerr.GroupAuthorizationFailed) {
			s.Hidden = append(s.Hidden, "the offsets of group "+name)
		} else {
			failed = append(failed, name)
		}
	}
	if len(failed) > 0 {
		s.Unread = append(s.Unread, "the offsets of group "+Some(failed))
	}
}

// noteUnread notes the brokers that have failed to tell something. Those that answer nothing have a finding of their own.
func (s *ClusterState) noteUnread(what string, brokers []int32) {
	brokers = slices.DeleteFunc(brokers, func(id int32) bool { return !s.Runs(id) || s.Unanswered[id] != nil })
	if len(brokers) > 0 {
		s.Unread = append(s.Unread, what+" of "+BrokerList(brokers))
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
	state.Servers, state.Profile = to.Servers, to.Profile
	ensemble, err := ZooKeeperClient(to.ZooKeeper)
	if err != nil {
		return nil, err
	}
	ensemble.Servers = cmp.Or(ensemble.Servers, ZooKeeperConnect(state.Settings))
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
	state.At = time.Now()
	state.Settings, state.Unanswered, err = brokerSettings(ctx, client, state.Brokers)
	if err := state.hide(err, "the settings of the brokers"); err != nil {
		return nil, err
	}
	state.Ends = state.ReadEnds(ctx, client)
	asking, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	described := describeLogDirs(asking, client, nil, cluster.StraysTag, cluster.TierTag, cluster.DiskSpaceTag)
	state.Directories, err = decodeLogDirs(described)
	_ = state.hide(err, "their log directories") // other errors are among the failed brokers
	folders, strays, failed := decodeFolders(described)
	state.Folders, state.Strays, state.Spaces = folders, strays, decodeSpaces(described)
	state.noteUnread("the log directories", failed)
	state.dropNewFolders(asking, client)
	stored := map[string]bool{}
	for i := range state.Folders {
		stored[state.Folders[i].Topic] = true
	}
	for _, stray := range strays {
		stored[stray.Partition.Topic] = true
	}
	if state.Isolated { // that broker leaves the next questions to the others
		state.Sight.doubt = IsolatedBroker
		state.Unread = append(state.Unread, "the groups, and the settings and reassignments of topics")
		return state, nil
	}
	state.Sight = state.ReadSight(ctx, client, slices.Collect(maps.Keys(stored)))
	if state.readStandby(ctx, client); withConsumers && state.Standby == nil { // a standby has no groups
		state.readConsumers(ctx, client)
	}
	// This comes last. A broker without its ensemble does not answer it, nor later requests on the same connection.
	if err := state.readTopics(ctx, client); err != nil {
		return nil, err
	}
	state.readTiers(ctx, client)
	return state, nil
}

// IsolatedBroker describes ClusterState.Isolated.
const IsolatedBroker = "the broker that answers hears neither the coordinators nor the other brokers, so what it says can be outdated"

// leadersWithout returns the leaders of the partitions of which an offset is not known. A new leader tells none while its
// ISR is too small to commit, which is a finding of its own.
func (s *ClusterState) leadersWithout(offsets ...LogOffsets) (leaders []int32) {
	for i := range s.Topics {
		for _, p := range s.Topics[i].Partitions {
			if !s.Topics[i].RefusesAcksAll(&p) && slices.ContainsFunc(offsets, func(o LogOffsets) bool { return o.Of(p.Topic, p.Partition) < 0 }) {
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
	if len(s.Unanswered) > 0 {
		gaps = append(gaps, "there is no answer from "+BrokerList(slices.Collect(maps.Keys(s.Unanswered))))
	}
	if len(s.Unread) > 0 {
		gaps = append(gaps, "these could not be read: "+strings.Join(s.Unread, "; "))
	}
	return gaps
}

// BrokerTimeout is how long a broker may take to describe itself. One that died just now is still in the
// metadata.
const BrokerTimeout = 3 * time.Second

// brokerSettings returns the settings of brokers, by their name. For each broker that does not answer, it
// returns the error: INVALID_REQUEST if another broker answers at its address. err means that brokers have answered,
// but the user may not see their settings.
func brokerSettings(ctx context.Context, client *Client, brokers []int32) (all map[int32]map[string]kadm.Config, unanswered map[int32]error, err error) {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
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

// ZooKeeperConnect returns where the ensemble is, with the chroot; "" in a cluster without one.
func ZooKeeperConnect(settings map[int32]map[string]kadm.Config) string {
	for _, id := range slices.Sorted(maps.Keys(settings)) {
		if connect := settings[id]["zookeeper.connect"]; connect.MaybeValue() != "" {
			return connect.MaybeValue()
		}
	}
	return ""
}

// readReports adds what brokers have reported of each other, and the elections that may have lost records.
func (s *ClusterState) readReports(ctx context.Context, brokers *Client, ensemble zkclient.Config) error {
	if ensemble.Servers == "" && len(s.Settings) == 0 {
		return errors.New("no broker has said where they are")
	}
	if ensemble.Servers == "" { // KRaft
		return nil
	}
	if !slices.ContainsFunc(s.Members, func(m MemberState) bool { return m.Serving }) {
		return errors.New("no coordinator serves this machine")
	}
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	client, err := Ensemble{ensemble, s.Metadata.Cluster}.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	znodes := registry.New(client, slog.New(slog.DiscardHandler))
	var connections error
	s.Unreachable, connections = znodes.Unreachable(ctx)
	if connections == nil {
		s.Displaced, connections = znodes.DisplacedAddresses(ctx)
	}
	view, silences := znodes.Health(ctx)
	if silences == nil {
		s.renewVerdict(view.Verdict)
		s.Sick, s.Silences = view.Sick, view.Reports
	}
	kept, err := znodes.Journal(ctx)
	if err == nil {
		account := (&journal.Overview{Waves: kept.Waves}).Account(time.Now().Add(-journal.Recent))
		s.Waves, s.LossyElections, s.PartialElections = kept.Waves, account.Losses, account.Partial
	}
	err = cmp.Or(connections, silences, err, s.readDeletions(ctx, znodes))
	if !s.Sight.Whole() {
		if sight, err := s.SightByEnsemble(ctx, brokers, znodes); err == nil { // otherwise the doubt stays
			s.Sight = sight
		}
	}
	return err
}

// Probe returns why some of the running brokers do not answer at their addresses for clients. It costs the same in
// a cluster with any number of partitions.
func (s *ClusterState) Probe(ctx context.Context, client *Client) map[int32]error {
	silent := map[int32]error{}
	for _, shard := range askBrokers(ctx, client, s.Brokers, func() kmsg.Request { return kmsg.NewPtrApiVersionsRequest() }) {
		if shard.Err != nil {
			silent[shard.Meta.NodeID] = shard.Err
		}
	}
	return silent
}

// NoteSilent adds the result of Probe to a state that is not shared yet.
func (s *ClusterState) NoteSilent(silent map[int32]error) {
	if s.Unanswered == nil {
		s.Unanswered = map[int32]error{}
	}
	maps.Copy(s.Unanswered, silent)
}

// ReadServing returns the brokers, and why some of ids do not answer this user at their addresses for clients.
func ReadServing(ctx context.Context, client *Client, ids []int32) (*ClusterState, error) {
	// Unlike a question to the controller, this one makes kgo forget the addresses from before a restart.
	_, err := askAny(ctx, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		return metadataRequest([]kmsg.MetadataRequestTopic{}).RequestWith(ctx, client.Requests)
	})
	if err != nil {
		return nil, err
	}
	state, err := ReadTopicMetadata(ctx, client)
	if err != nil {
		return nil, err
	}
	if down := replicasExcept(ids, state.Brokers); len(down) > 0 {
		return nil, fmt.Errorf("the metadata lack %s", BrokerList(down))
	}
	_, state.Unanswered, _ = brokerSettings(ctx, client, ids) // a broker that denies the access has answered
	return state, nil
}

// renewVerdict takes a verdict that is newer than the metadata. It keeps the brokers that gave the command no answer:
// their sessions may have ended, and they would seem to be well.
func (s *ClusterState) renewVerdict(verdict journal.Verdict) {
	earlier := s.Unresponsive
	s.Unresponsive = verdict
	for _, found := range earlier {
		if id := int32(found.Broker); s.Unanswered[id] != nil && !s.IsUnresponsive(id) {
			s.Unresponsive = append(s.Unresponsive, found)
		}
	}
	slices.SortFunc(s.Unresponsive, func(a, b journal.UnresponsiveBroker) int { return cmp.Compare(a.Broker, b.Broker) })
}

// IsUnresponsive reports whether a broker runs, although metadata may leave it out.
func (s *ClusterState) IsUnresponsive(id int32) bool {
	return slices.ContainsFunc(s.Unresponsive, func(u journal.UnresponsiveBroker) bool { return int32(u.Broker) == id })
}

// IsSick reports whether a broker is much slower than the others, or was recently.
func (s *ClusterState) IsSick(id int32) bool { return s.Sick.Has(cluster.BrokerID(id)) }

// Replaced returns why a broker may not lead although it runs: it is silent, or its disk hangs. Otherwise it returns nil.
func (s *ClusterState) Replaced(id int32) *journal.UnresponsiveBroker {
	if at := slices.IndexFunc(s.Unresponsive, func(u journal.UnresponsiveBroker) bool { return int32(u.Broker) == id && !u.Full }); at >= 0 {
		return &s.Unresponsive[at]
	}
	return nil
}

// Absence is the word for a broker that cannot be used.
func (s *ClusterState) Absence(id int32) string {
	if s.Replaced(id) != nil {
		return "unresponsive"
	}
	return "down"
}

// DropReplaced removes the replaced brokers from those that run, in a state that is not shared yet.
func (s *ClusterState) DropReplaced() {
	s.Metadata.Brokers = slices.DeleteFunc(s.Metadata.Brokers, func(b kadm.BrokerDetail) bool { return s.Replaced(b.NodeID) != nil })
	s.Brokers = s.Metadata.Brokers.NodeIDs()
}

// LostByElections returns the partitions on a broker of which a recent election may have lost records.
func (s *ClusterState) LostByElections(broker int32) (names []string) {
	for _, topic := range s.Topics {
		for _, p := range topic.Partitions {
			if slices.Contains(p.Replicas, broker) && slices.ContainsFunc(s.LossyElections, func(e journal.Event) bool {
				return e.Change.Partitions[p.Topic].Contains(p.Partition)
			}) {
				names = append(names, p.String())
			}
		}
	}
	return names
}

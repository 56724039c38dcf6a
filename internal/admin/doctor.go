package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/journal"
)

// Severity is how urgent a finding is. The most urgent comes first.
type Severity int

const (
	Critical Severity = iota // clients cannot work, or data is in danger now
	Warning                  // one more failure makes it critical
	Note                     // it could be better
)

var severityNames = []string{"critical", "warning", "note"}

func (s Severity) String() string { return severityNames[s] }

// MarshalText writes the name into JSON.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Finding is something that is wrong, and what to do about it.
type Finding struct {
	Severity Severity `json:"severity"`
	Problem  string   `json:"problem"`
	Remedy   string   `json:"remedy"`
	Command  string   `json:"command,omitempty"` // that does it
}

type Findings []Finding

func (f *Findings) add(severity Severity, problem, remedy string, command ...string) {
	*f = append(*f, Finding{severity, problem, remedy, strings.Join(command, "")})
}

// Sorted puts the most urgent ones first.
func (f Findings) Sorted() Findings {
	slices.SortStableFunc(f, func(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) })
	return f
}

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
	Members     []MemberState
	unreachable []journal.Unreachable // running brokers that others cannot connect to
	Hidden      []string              // what the user may not see
}

// ReadCluster asks the brokers and the ensemble for their state. It leaves out brokers that do not
// answer, and what the user may not see.
func ReadCluster(ctx context.Context, client *Client, to Connection) (*ClusterState, error) {
	state, err := ReadBrokers(ctx, client)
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
	state.unreachable = readUnreachable(ctx, ensemble)
	return state, nil
}

// ReadBrokers is the part of ReadCluster that needs no ensemble.
func ReadBrokers(ctx context.Context, client *Client) (*ClusterState, error) {
	state, err := Survey(ctx, client)
	if err != nil {
		return nil, err
	}
	if err := state.readTopics(ctx, client); err != nil {
		return nil, err
	}
	state.Settings, state.unanswered, err = brokerSettings(ctx, client, state.Brokers)
	if err := state.hide(err, "the settings of the brokers"); err != nil {
		return nil, err
	}
	state.Ends = state.ReadEnds(ctx, client)
	asking, cancel := context.WithTimeout(ctx, brokerBound)
	defer cancel()
	directories, err := client.DescribeAllLogDirs(asking, nil)
	if err := state.hide(err, "their log directories"); err != nil && !errors.As(err, new(*kadm.ShardErrors)) {
		return nil, err
	}
	state.Directories, state.folders = directories.Sorted(), readFolders(asking, client)
	return state, nil
}

// hide notes that the user may not see something. It returns any other error.
func (s *ClusterState) hide(err error, what string) error {
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		s.Hidden = append(s.Hidden, what)
		return nil
	}
	return err
}

func (s *ClusterState) checkRights() Findings {
	var found Findings
	if len(s.Hidden) > 0 {
		found.add(Note, "The checks are incomplete, because this user may not see "+Some(s.Hidden)+". There may also be topics that this user may not see.",
			"Use a user with the rights Describe and DescribeConfigs on the cluster and all topics.")
	}
	return found
}

// brokerBound is how long a broker may take to describe itself. One that died just now is still in the
// metadata.
const brokerBound = 3 * time.Second

// brokerSettings returns the settings of brokers, by their name. For each broker that does not answer, it
// returns the error: INVALID_REQUEST if another broker answers at its address.
func brokerSettings(ctx context.Context, client *Client, brokers []int32) (all map[int32]map[string]kadm.Config, unanswered map[int32]error, err error) {
	ctx, cancel := context.WithTimeout(ctx, brokerBound)
	defer cancel()
	described, err := client.DescribeBrokerConfigs(ctx, brokers...)
	failed := &kadm.ShardErrors{}
	if err != nil && !errors.As(err, &failed) {
		return nil, nil, err
	}
	all, unanswered = map[int32]map[string]kadm.Config{}, map[int32]error{}
	for _, shard := range failed.Errs {
		if request, ok := shard.Req.(*kmsg.DescribeConfigsRequest); ok {
			for _, resource := range request.Resources {
				described = append(described, kadm.ResourceConfig{Name: resource.ResourceName, Err: shard.Err})
			}
		}
	}
	for _, broker := range described {
		id, err := strconv.ParseInt(broker.Name, 10, 32)
		if err != nil {
			continue
		}
		if broker.Err != nil {
			unanswered[int32(id)] = broker.Err
			continue
		}
		all[int32(id)] = map[string]kadm.Config{}
		for _, setting := range broker.Configs {
			all[int32(id)][setting.Key] = setting
		}
	}
	return all, unanswered, nil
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
	return slices.Concat(CheckEnsemble(s.Members), s.checkController(), s.checkPartitions(), s.checkDirectories(), s.checkFolders(), s.checkAddresses(), s.checkBrokers(),
		CheckConnections(s.unreachable), s.checkRights()).Sorted()
}

func (s *ClusterState) checkController() Findings {
	var found Findings
	if s.Controller < 0 {
		found.add(Critical, "No broker is the controller, so no partition can get a new leader.", "Check the coordinators, and look for zookeeper in the logs of the brokers.")
	}
	return found
}

// partitionGroups are partitions that have the same problem.
type partitionGroups struct {
	offline, impossible, refusing, lagging, single, noSpare, moved []string

	lastInSync   []int32       // the brokers that had the latest records of those offline
	laggards     []int32       // the brokers whose replicas are lagging
	byDeadBroker map[int32]int // how many replicas it has
}

func (s *ClusterState) group() *partitionGroups {
	g := &partitionGroups{byDeadBroker: map[int32]int{}}
	alive := func(id int32) bool { return slices.Contains(s.Brokers, id) }
	for _, topic := range s.Topics {
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				if !alive(id) {
					g.byDeadBroker[id]++
				}
			}
			name := p.String()
			switch {
			case !alive(p.Leader):
				g.offline = append(g.offline, name)
				g.lastInSync = append(g.lastInSync, p.InSync...)
				continue
			case p.Factor() < topic.MinInSync:
				g.impossible = append(g.impossible, name)
			case len(p.InSync) < topic.MinInSync:
				g.refusing = append(g.refusing, name)
			case p.Factor() == 1:
				g.single = append(g.single, name)
			case p.Factor() == topic.MinInSync:
				g.noSpare = append(g.noSpare, name)
			}
			behind := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool {
				return !alive(id) || slices.Contains(p.InSync, id) || slices.Contains(p.Adding, id)
			})
			if len(behind) > 0 {
				g.lagging = append(g.lagging, name)
				g.laggards = append(g.laggards, behind...)
			}
			if preferred := p.Replicas[0]; p.Leader != preferred && slices.Contains(p.InSync, preferred) {
				g.moved = append(g.moved, name)
			}
		}
	}
	return g
}

// DownRemedy is what to do about a broker that does not run.
const DownRemedy = "Start it. If its disk is lost, start a broker with the same broker.id and empty log.dirs: it copies the records from the others."

func (s *ClusterState) checkPartitions() Findings {
	var found Findings
	add := func(severity Severity, partitions []string, problem, remedy string, command ...string) {
		if len(partitions) > 0 {
			found.add(severity, problem+": "+Some(partitions)+".", remedy, command...)
		}
	}
	g := s.group()
	lowerMinimum := "kafka-configs --bootstrap-server " + s.bootstrap() + " --alter --topic TOPIC --add-config min.insync.replicas=NUMBER"
	add(Critical, g.offline, "Partitions without a leader, which clients can neither write nor read",
		"Start one that has the latest records: "+BrokerList(g.lastInSync)+". If all are lost for good, this elects a replica without them:",
		"kafka-leader-election --bootstrap-server "+s.bootstrap()+" --election-type unclean --topic TOPIC --partition NUMBER")
	add(Critical, s.Ends.damaged(), "Partitions with damaged records, which consumers do not get",
		"If other brokers have the partition, the leader repairs it by itself. Otherwise the records are lost. Of __consumer_offsets, groups may continue from an earlier offset; "+
			"of __transaction_state, producers have to start again. The log of the leader names the offsets.")
	add(Critical, g.impossible, "Partitions that refuse all writes with acks=all, because min.insync.replicas is higher than their number of replicas", "Lower it:", lowerMinimum)
	add(Critical, g.refusing, "Partitions that refuse writes with acks=all, because fewer replicas than min.insync.replicas are in sync",
		"Start the brokers that are down, and wait until their replicas have caught up.")
	for _, id := range slices.Sorted(maps.Keys(g.byDeadBroker)) {
		found.add(Warning, fmt.Sprintf("Broker %d is down. Its replicas: %d.", id, g.byDeadBroker[id]), DownRemedy)
	}
	add(Warning, g.lagging, "Partitions with replicas that are not in sync, although their brokers run",
		"If "+BrokerList(g.laggards)+" started recently, wait. Otherwise look for errors of disk and network in the log.")
	add(Warning, g.noSpare, "Partitions that refuse writes with acks=all when one broker stops, because min.insync.replicas is their number of replicas", "Lower it:", lowerMinimum)
	if len(s.Brokers) > 1 {
		add(Warning, g.single, "Partitions with one replica, whose records are lost with the disk of one broker",
			"Add replicas with kafka-reassign-partitions. For new topics, set default.replication.factor=3 in server.properties.")
	}
	add(Note, g.moved, "Partitions that their preferred broker does not lead, which may load brokers unevenly",
		"Elect the preferred leaders:", "kafka-leader-election --bootstrap-server "+s.bootstrap()+" --election-type preferred --all-topic-partitions")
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
		case isFull(d.TotalBytes, d.UsableBytes):
			found.add(Warning, fmt.Sprintf("The disk of broker %d with %s is %d %% full.", d.Broker, d.Dir, 100-d.UsableBytes*100/d.TotalBytes), "Shorten the retention of large topics, move partitions to other brokers, or enlarge the disk.")
		}
	}
	return found
}

// ownSettings are those that differ between brokers, as a prefix or a whole name.
var ownSettings = []string{"broker.", "node.id", "listener", "advertised.", "log.dir", "understudy.http.address", "control.plane.", "ssl.key", "sasl.jaas", "zookeeper.ssl.key"}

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

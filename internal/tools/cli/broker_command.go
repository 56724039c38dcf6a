package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"

	"understudy/internal/platform/release"
	"understudy/internal/tools/admin"

	"github.com/spf13/cobra"
)

// BrokerCommands returns the commands below "broker", which alone starts a broker.
func BrokerCommands() []*cobra.Command {
	var t target
	list := &cobra.Command{
		Use: "list", Short: "List the brokers of a cluster, what they lead and store", Args: cobra.NoArgs,
		RunE: t.do(func(ctx context.Context, s *session, _ []string) error {
			state, err := admin.ReadCluster(ctx, s.Client, s.to)
			if err != nil {
				return err
			}
			s.warnHidden(state)
			brokers := shownBrokers(state, state.ReadVersions(ctx, s.Client))
			return s.showBrokers(brokers, brokers)
		}),
	}
	show := &cobra.Command{
		Use: "show BROKER", Short: "Show a broker with its log directories and replicas", Args: cobra.ExactArgs(1), ValidArgsFunction: t.complete(brokerNames),
		RunE: t.do(func(ctx context.Context, s *session, args []string) error { return showBroker(ctx, s, args[0]) }),
	}
	t.register(list)
	t.register(show)
	return StrictFlags(list, show, retireCommand(&t))
}

func brokerNames(ctx context.Context, client *admin.Client) ([]string, error) {
	brokers, err := client.ListBrokers(ctx)
	var names []string
	for _, id := range brokers.NodeIDs() {
		names = append(names, strconv.Itoa(int(id)))
	}
	return names, err
}

// shownBroker is a broker that runs, or that has replicas.
type shownBroker struct {
	ID       int32  `json:"id"`
	Address  string `json:"address,omitempty"`
	Protocol string `json:"protocol,omitempty"` // inter.broker.protocol.version
	Rack     string `json:"rack,omitempty"`
	State    string `json:"state"` // running, controller, unresponsive or down
	Leads    int    `json:"leads"` // partitions
	Replicas int    `json:"replicas"`
	Bytes    int64  `json:"bytes"`
	Version  string `json:"version"` // of understudy, or "unknown"
	stores   bool   // its log directories are known
}

// shownBrokers returns the brokers of a cluster, sorted by id.
func shownBrokers(s *admin.ClusterState, versions map[int32]string) []*shownBroker {
	brokers := map[int32]*shownBroker{}
	for _, b := range s.Metadata.Brokers {
		protocol := s.Settings[b.NodeID]["inter.broker.protocol.version"]
		shown := &shownBroker{ID: b.NodeID, Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Protocol: protocol.MaybeValue(), State: "running"}
		if b.Rack != nil {
			shown.Rack = *b.Rack
		}
		if b.NodeID == s.Controller {
			shown.State = "controller"
		}
		brokers[b.NodeID] = shown
	}
	for _, found := range s.Unresponsive {
		if id := int32(found.Broker); !found.Full {
			brokers[id] = cmp.Or(brokers[id], &shownBroker{ID: id})
			brokers[id].State = "unresponsive"
		}
	}
	for _, topic := range s.Topics {
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				if brokers[id] == nil {
					brokers[id] = &shownBroker{ID: id, State: "down"}
				}
				brokers[id].Replicas++
			}
			if leader := brokers[p.Leader]; leader != nil {
				leader.Leads++
			}
		}
	}
	for _, d := range s.Directories {
		if broker := brokers[d.Broker]; broker != nil {
			broker.Bytes += d.Size()
			broker.stores = true
		}
	}
	for id, broker := range brokers {
		broker.Version = cmp.Or(versions[id], release.Unknown)
	}
	return slices.SortedFunc(maps.Values(brokers), func(a, b *shownBroker) int { return int(a.ID - b.ID) })
}

// warnHidden says on stderr that the output is incomplete, and why.
func (s *session) warnHidden(state *admin.ClusterState) {
	if len(state.Hidden) > 0 {
		fmt.Fprintf(s.err, "WARN: this user may not see %s\n", admin.Some(state.Hidden))
	}
	for _, gap := range state.Gaps() {
		s.note("WARN: %s", gap)
	}
	s.warnOfUnresponsive(state)
}

// warnOfUnresponsive names the replaced brokers and the sick ones, and the cause.
func (s *session) warnOfUnresponsive(state *admin.ClusterState) {
	for _, cause := range state.Unresponsive.Describe() {
		s.note("WARN: %s", cause)
	}
	for i := range state.Sick {
		s.note("WARN: %s", &state.Sick[i])
	}
}

// showBrokers prints a table of brokers, or data as JSON.
func (s *session) showBrokers(brokers []*shownBroker, data any) error {
	var rows [][]string
	for _, b := range brokers {
		size := "-"
		if b.stores {
			size = bytesText(b.Bytes)
		}
		rows = append(rows, []string{strconv.Itoa(int(b.ID)), b.Address, b.State, strconv.Itoa(b.Leads), strconv.Itoa(b.Replicas), size, b.Protocol, b.Rack, b.Version})
	}
	return s.show(data, "BROKER ADDRESS STATE LEADS REPLICAS DATA PROTOCOL RACK VERSION", rows)
}

type shownDirectory struct {
	Path   string `json:"path"`
	Error  string `json:"error,omitempty"`
	Bytes  int64  `json:"bytes"`
	Total  int64  `json:"total"`  // of the disk; -1: unknown
	Usable int64  `json:"usable"` // of the disk; -1: unknown
}

type shownReplica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	State     string `json:"state"` // leader, in sync or not in sync
	Bytes     int64  `json:"bytes"`
}

func showBroker(ctx context.Context, s *session, name string) error {
	state, err := admin.ReadCluster(ctx, s.Client, s.to)
	if err != nil {
		return err
	}
	s.warnHidden(state)
	brokers := shownBrokers(state, state.ReadVersions(ctx, s.Client))
	i := slices.IndexFunc(brokers, func(b *shownBroker) bool { return strconv.Itoa(int(b.ID)) == name })
	if i < 0 && !state.Sight.Whole() {
		return fmt.Errorf("no broker %s runs, or has replicas that this user sees", name)
	} else if i < 0 {
		return fmt.Errorf("there is no broker %s", name)
	}
	broker := brokers[i]
	directories, replicas := []shownDirectory{}, []shownReplica{}
	s.say("Broker %d: %s, address: %s, protocol: %s, rack: %s, version: %s",
		broker.ID, broker.State, cmp.Or(broker.Address, "-"), cmp.Or(broker.Protocol, "-"), cmp.Or(broker.Rack, "-"), broker.Version)
	bytes := map[string]int64{} // by partition
	for _, d := range state.Directories {
		if d.Broker != broker.ID {
			continue
		}
		shown := shownDirectory{Path: d.Dir, Bytes: d.Size(), Total: d.TotalBytes, Usable: d.UsableBytes}
		text := bytesText(shown.Bytes)
		if d.TotalBytes > 0 {
			text += fmt.Sprintf("; free on the disk: %s of %s", bytesText(shown.Usable), bytesText(shown.Total))
		}
		if d.Err != nil {
			shown.Error = d.Err.Error()
			text = shown.Error
		}
		s.say("Log directory %s: %s", shown.Path, text)
		directories = append(directories, shown)
		for _, p := range d.Replicas {
			bytes[p.Topic+"-"+strconv.Itoa(int(p.Partition))] += p.Size
		}
	}
	s.say("")
	var rows [][]string
	for _, topic := range state.Topics {
		for _, p := range topic.Partitions {
			if !slices.Contains(p.Replicas, broker.ID) {
				continue
			}
			role := "not in sync"
			if p.Leader == broker.ID {
				role = "leader"
			} else if slices.Contains(p.InSync, broker.ID) {
				role = "in sync"
			}
			replicas = append(replicas, shownReplica{p.Topic, p.Partition, role, bytes[p.String()]})
			size := "-"
			if stored, known := bytes[p.String()]; known {
				size = bytesText(stored)
			}
			rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), role, size})
		}
	}
	return s.show(struct {
		*shownBroker
		Directories []shownDirectory `json:"directories"`
		Partitions  []shownReplica   `json:"partitions"`
	}{broker, directories, replicas}, "TOPIC PARTITION STATE DATA", rows)
}

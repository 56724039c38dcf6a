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
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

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
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	client, err := Ensemble{ensemble, s.Metadata.Cluster}.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	znodes := registry.New(client, slog.New(slog.DiscardHandler))
	var connections, silences error
	s.unreachable, connections = znodes.Unreachable(ctx)
	s.unresponsive, silences = znodes.Unresponsive(ctx)
	if silences == nil {
		s.silences, silences = znodes.Silences(ctx, false)
	}
	kept, err := znodes.Journal(ctx)
	if err == nil {
		account := (&journal.Overview{Waves: kept.Waves}).Account(time.Now().Add(-journal.Recent))
		s.lossyElections, s.partialElections = account.Losses, account.Partial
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
	if s.unanswered == nil {
		s.unanswered = map[int32]error{}
	}
	maps.Copy(s.unanswered, silent)
}

// CheckConnections finds running brokers that cannot connect to each other.
func CheckConnections(unreachable []journal.Unreachable) Findings {
	var found Findings
	for i := range unreachable {
		found.add(Critical, unreachable[i].String(), journal.UnreachableRemedy).Kind = NoConnection
	}
	return found
}

// CheckUnresponsive finds registered brokers that do not answer the others, or whose disks hang.
func CheckUnresponsive(verdict journal.Verdict) Findings {
	var found Findings
	for i := range verdict {
		found.add(Critical, verdict[i].String(), verdict[i].Remedy()).Kind = NoConnection
	}
	return found
}

// CheckLinks finds running brokers that hear nothing of each other, while the rest hear both.
func CheckLinks(running []int32, unresponsive journal.Verdict, silences []journal.Silence) Findings {
	var found Findings
	responsive := func(id cluster.BrokerID) bool {
		return slices.Contains(running, int32(id)) && !slices.ContainsFunc(unresponsive, func(u journal.UnresponsiveBroker) bool { return u.Broker == id })
	}
	for _, report := range silences {
		if report.Witness != report.Broker && responsive(report.Witness) && responsive(report.Broker) {
			found.add(Warning, fmt.Sprintf("Broker %d has got no answer from broker %d since %s.", report.Witness, report.Broker, timeText(report.Since)),
				"Check the network and the firewalls between the two. Neither can copy the other's records.").Kind = BrokenLink
		}
	}
	return found
}

// CheckServing finds those of some running brokers that this user cannot use at their addresses for clients.
func CheckServing(ctx context.Context, client *Client, ids []int32) (Findings, error) {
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
	_, state.unanswered, _ = brokerSettings(ctx, client, ids) // a broker that denies the access has answered
	return state.checkAddresses(), nil
}

// checkAddresses finds running brokers that this machine does not reach where they tell clients to connect, or that
// this user cannot use.
func (s *ClusterState) checkAddresses() Findings {
	var found Findings
	var mistaken []int32
	for i, address := range s.Addresses() {
		id := s.Metadata.Brokers[i].NodeID
		switch err := s.unanswered[id]; {
		case errors.Is(err, kerr.InvalidRequest): // "Unexpected broker id"
			mistaken = append(mistaken, id)
		case refusesLogin(err):
			found.add(Critical, fmt.Sprintf("Broker %d at %s refuses the login of this user: %s.", id, address, strings.TrimSuffix(err.Error(), ".")),
				"Give all brokers the same users, passwords and mechanisms. The broker's log has the reason.")
		case errors.As(err, new(*kerr.Error)):
			found.add(Warning, fmt.Sprintf("Broker %d is not checked, because it answers with an error: %s.", id, strings.TrimSuffix(err.Error(), ".")),
				"Look again in a moment. If it stays so, look into the broker's log.").Kind = Incomplete
		case err != nil:
			found.add(Critical, fmt.Sprintf("Broker %d does not answer this machine at %s, its address for clients: %v.", id, address, err),
				"If the broker runs, correct advertised.listeners, the name in DNS or /etc/hosts, or the firewall.")
		}
	}
	if len(mistaken) > 0 {
		found.add(Critical, "At the address of "+BrokerList(mistaken)+", another broker answers.", "Correct the name in DNS or /etc/hosts, or advertised.listeners.")
	}
	return found
}

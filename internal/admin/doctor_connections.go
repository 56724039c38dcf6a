package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// readUnreachable returns what brokers have reported of each other. Without an ensemble that answers
// it returns nothing: other findings name them.
func readUnreachable(ctx context.Context, ensemble zkclient.Config) []journal.Unreachable {
	if ensemble.Servers == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerBound)
	defer cancel()
	client, err := zkclient.Connect(ctx, ensemble)
	if err != nil {
		return nil
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	reports, err := registry.New(client, nil).Unreachable(ctx)
	if err != nil {
		return nil
	}
	return reports
}

// CheckConnections finds running brokers that cannot connect to each other.
func CheckConnections(unreachable []journal.Unreachable) Findings {
	var found Findings
	for i := range unreachable {
		found.add(Critical, unreachable[i].String(), journal.UnreachableRemedy)
	}
	return found
}

// checkAddresses finds running brokers that this machine does not reach where they tell clients to connect.
func (s *ClusterState) checkAddresses() Findings {
	var found Findings
	var mistaken []int32
	for i, address := range s.Addresses() {
		id := s.Metadata.Brokers[i].NodeID
		switch err := s.unanswered[id]; {
		case errors.Is(err, kerr.InvalidRequest): // "Unexpected broker id"
			mistaken = append(mistaken, id)
		case err != nil && !errors.As(err, new(*kerr.Error)):
			found.add(Critical, fmt.Sprintf("Broker %d does not answer this machine at %s, its address for clients: %v.", id, address, err),
				"If the broker runs, correct advertised.listeners, the name in DNS or /etc/hosts, or the firewall.")
		}
	}
	if len(mistaken) > 0 {
		found.add(Critical, "At the address of "+BrokerList(mistaken)+", another broker answers.", "Correct the name in DNS or /etc/hosts, or advertised.listeners.")
	}
	return found
}

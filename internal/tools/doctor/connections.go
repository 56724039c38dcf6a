package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// CheckConnections finds running brokers that cannot connect to each other, unless another finding has the cause.
func CheckConnections(unreachable []journal.Unreachable, verdict journal.Verdict, sick journal.Sickness) Findings {
	var found Findings
	for i := range unreachable {
		if !unreachable[i].ExplainedBy(verdict, sick) {
			found.add(Critical, unreachable[i].String(), unreachable[i].Remedy()).Kind = NoConnection
		}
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

// CheckLinks finds running brokers that hear nothing of each other, or only late, while the rest hear both. It leaves out
// the links of a sick broker, whose own reports blame the others.
func CheckLinks(running []int32, unresponsive journal.Verdict, sick journal.Sickness, silences []journal.Silence) Findings {
	var found Findings
	responsive := func(id cluster.BrokerID) bool {
		return slices.Contains(running, int32(id)) && !sick.Has(id) &&
			!slices.ContainsFunc(unresponsive, func(u journal.UnresponsiveBroker) bool { return u.Broker == id })
	}
	for _, report := range silences {
		var unheard []int32
		for _, id := range slices.AppendSeq([]cluster.BrokerID{report.Broker}, report.Others()) {
			if id != report.Witness && responsive(id) {
				unheard = append(unheard, int32(id))
			}
		}
		if report.Symptom == "" && len(unheard) > 0 && responsive(report.Witness) {
			found.add(Warning, fmt.Sprintf("Broker %d has got no answer from %s since %s.", report.Witness, admin.BrokerList(unheard), admin.TimeText(report.Since)),
				"Check the network and the firewalls between the two. Replication between them may have stopped.").Kind = BrokenLink
		}
	}
	return append(found, checkSuspicions(silences, responsive)...)
}

// CheckServing finds those of some running brokers that this user cannot use at their addresses for clients.
func CheckServing(ctx context.Context, client *admin.Client, ids []int32) (Findings, error) {
	state, err := admin.ReadServing(ctx, client, ids)
	if err != nil {
		return nil, err
	}
	return checkAddresses(state), nil
}

// checkAddresses finds running brokers that this machine does not reach where they tell clients to connect, or that
// this user cannot use.
func checkAddresses(s *admin.ClusterState) Findings {
	var found Findings
	var mistaken []int32
	for i, address := range s.Addresses() {
		id := s.Metadata.Brokers[i].NodeID
		switch err := s.Unanswered[id]; {
		case s.Replaced(id) != nil, s.Isolated: // that finding has the cause
		case errors.Is(err, kerr.InvalidRequest): // "Unexpected broker id"
			mistaken = append(mistaken, id)
		case admin.RefusesLogin(err):
			found.add(Critical, fmt.Sprintf("Broker %d at %s refuses the login of this user: %s.", id, address, strings.TrimSuffix(err.Error(), ".")),
				"Give all brokers the same users, passwords and mechanisms. The broker's log has the reason.")
		case errors.As(err, new(*kerr.Error)):
			found.add(Warning, fmt.Sprintf("Broker %d is not checked, because it answers with an error: %s.", id, strings.TrimSuffix(err.Error(), ".")),
				"Look again in a moment. If it stays so, look into the broker's log.").Kind = Incomplete
		case err != nil && s.IsSick(id): // that finding has the cause
			found.add(Warning, fmt.Sprintf("Broker %d is not checked, because it is sick, and does not answer this machine in time.", id),
				"Look again when it is well.").Kind = Incomplete
		case err != nil:
			found.add(Critical, fmt.Sprintf("Broker %d does not answer this machine at %s, its address for clients: %v.", id, address, err),
				"See whether its machine is down or frozen. If the broker runs, correct advertised.listeners, the name in DNS or /etc/hosts, or the firewall. "+
					fmt.Sprintf("If kafka-configs has set that key, it is in the znode /config/brokers/%d, and wins over the file.", id))
		}
	}
	if len(mistaken) > 0 {
		found.add(Critical, "At the address of "+admin.BrokerList(mistaken)+", another broker answers.", "Correct the name in DNS or /etc/hosts, or advertised.listeners.")
	}
	return found
}

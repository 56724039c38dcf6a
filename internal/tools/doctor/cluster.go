package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/admin"
)

// checkGaps says what could not be checked, so that the lack of a finding is not taken for health.
func checkGaps(s *admin.ClusterState) Findings {
	var found Findings
	if len(s.Sight.Hidden) > 0 {
		found.add(Warning, "Not all partitions are checked, because "+s.Sight.Gap()+".", "Use "+admin.SightRemedy+".").Kind = Incomplete
	} else if !s.Sight.Whole() && !s.Isolated {
		found.add(Note, "The checks may be incomplete, because "+s.Sight.Gap()+".", "Use "+admin.SightRemedy+".").Kind = Incomplete
	}
	if len(s.Hidden) > 0 {
		found.add(Note, "The checks are incomplete, because this user may not see "+admin.Some(s.Hidden)+".",
			"Use a user with the rights Describe and DescribeConfigs on the cluster and all topics.").Kind = Incomplete
	}
	if len(s.Unread) > 0 {
		found.add(Note, "The checks are incomplete, because these could not be read: "+strings.Join(s.Unread, "; ")+".",
			"Look again in a moment. If it stays so, look for errors in the logs of the brokers.").Kind = Incomplete
	}
	if s.ReportsErr != nil {
		found.add(Note, fmt.Sprintf("It is not known whether brokers answer each other, or whether elections have lost records. "+
			"The coordinators have that, and it could not be read: %v.", s.ReportsErr),
			"Run doctor where it reaches the coordinators. A profile can have their zookeeper.connect, TLS and a login.")
	}
	return found
}

// Diagnose returns what is wrong with a cluster, most urgent first.
func Diagnose(s *admin.ClusterState) Findings {
	var open []admin.OpenTransaction
	if s.Readers != nil {
		open = s.Readers.Transactions
	}
	return slices.Concat(
		checkIsolation(s), CheckEnsemble(s.Members), checkController(s), checkTruncations(s), checkRepairs(s), checkElections(s), CheckGroups(s, s.Readers),
		CheckUnresponsive(s.Unresponsive), CheckSick(s.Sick), checkSpace(s.Spaces, s.Unresponsive), checkClocks(s.Spaces),
		checkPartitions(s), checkDirectories(s), checkFolders(s), checkAddresses(s), checkOutdated(s), checkBrokers(s), checkTiers(s), checkStandby(s),
		checkDeletions(s), checkLimits(s), checkTokens(s), CheckConnections(s.Unreachable, s.Unresponsive, s.Sick), CheckServiceAddresses(s.Displaced),
		CheckLinks(s.Brokers, s.Unresponsive, s.Sick, s.Silences), CheckTransactions(s, open, s.At, transactionNoteAge), checkGaps(s),
	).sparingTiers(s).Sorted()
}

func checkIsolation(s *admin.ClusterState) (found Findings) {
	if s.Isolated {
		found.add(Critical, "Either most machines are down, or this one is cut off from them: "+admin.IsolatedBroker+".",
			"Run doctor on another machine, with the address of another broker. If the others are down, start them.")
	}
	return found
}

func checkController(s *admin.ClusterState) Findings {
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

func checkDirectories(s *admin.ClusterState) Findings {
	var found Findings
	for _, d := range s.Directories {
		switch {
		case d.Err != nil:
			found.add(Critical, fmt.Sprintf("Broker %d cannot use its log directory %s: %v.", d.Broker, d.Dir, d.Err), "Check the disk and the log of the broker. After the repair, restart the broker.").reason = d.Err.Error()
		case slices.ContainsFunc(s.Spaces, func(of admin.DirSpace) bool { return of.Full && of.Broker == d.Broker && of.Dir == d.Dir }):
			// checkSpace or the verdict reports it.
		case isFull(d.TotalBytes, d.UsableBytes):
			found.add(Warning, fmt.Sprintf("The disk of broker %d with %s is %d %% full.", d.Broker, d.Dir, 100-d.UsableBytes*100/d.TotalBytes), remedyForFillingDisk)
		}
	}
	return found
}

// ownSettings are those that differ between brokers, as a prefix or a whole name.
var ownSettings = []string{
	"broker.", "node.id", "listener", "advertised.", "log.dir", admin.CordonedLogDirs, "understudy.http.address", "control.plane.",
	"understudy.service.address.command",
	"ssl.key", "sasl.jaas", "zookeeper.ssl.key",
}

func checkBrokers(s *admin.ClusterState) Findings {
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
			if setting, known := s.Settings[id][name]; known && !setting.Sensitive { // Apache hides all that its table lacks
				values[setting.MaybeValue()] = append(values[setting.MaybeValue()], id)
			}
		}
		if len(values) < 2 {
			continue
		}
		var texts []string
		for _, value := range slices.Sorted(maps.Keys(values)) {
			texts = append(texts, fmt.Sprintf("%s (%s)", cmp.Or(value, "nothing"), admin.BrokerList(values[value])))
		}
		found.add(Note, "Brokers have different values of "+name+": "+strings.Join(texts, ", ")+".", "Write the same into each server.properties, and restart one broker at a time.").reason = name
	}
	return found
}

func checkOutdated(s *admin.ClusterState) (found Findings) {
	for _, id := range s.Outdated {
		if s.Replaced(id) != nil || s.IsSick(id) || s.IsSick(s.Controller) { // that finding has the cause
			continue
		}
		found.add(Critical, fmt.Sprintf("Broker %d has outdated metadata, so clients that ask it miss topics or go to the wrong leaders.", id),
			fmt.Sprintf("Check the network from the controller, broker %d, to it, and look into the logs of both.", s.Controller))
	}
	return found
}

func checkDeletions(s *admin.ClusterState) Findings {
	var found Findings
	for _, id := range slices.Sorted(maps.Keys(s.Deletions)) {
		remedy := "Start it. "
		if s.Replaced(id) != nil {
			remedy = "Make it answer again. "
		}
		found.add(Warning, fmt.Sprintf("The deletion of %s waits for broker %d, which is %s.", admin.Some(s.Deletions[id]), id, s.Absence(id)),
			remedy+admin.DeletionRemedy)
	}
	return found
}

package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// CheckKafka4 names what stands in the way of a migration to Apache Kafka 4, and what could not be checked.
func CheckKafka4(ctx context.Context, s *admin.ClusterState, client *admin.Client, to admin.Connection) (Findings, error) {
	reports, failures := map[int32]*cluster.Kafka4Report{}, map[string][]int32{}
	for _, id := range s.Brokers {
		report, err := askKafka4Report(ctx, client, id)
		if err != nil {
			failures[err.Error()] = append(failures[err.Error()], id)
			continue
		}
		reports[id] = report
	}
	settings, err := checkKafka4Settings(ctx, s, client)
	if err != nil {
		return nil, err
	}
	found := slices.Concat(checkOldClients(reports), checkNewTransactions(reports), checkOffsetsReplicas(reports), settings)
	for _, cause := range slices.Sorted(maps.Keys(failures)) {
		found.add(Warning, "Old clients and __consumer_offsets are not checked on "+admin.BrokerList(failures[cause])+": "+cause+".",
			"Check before the first broker is replaced by Apache's, as a user who may describe the cluster.")
	}
	if len(s.Tiers) > 0 {
		found.add(Note, "Apache Kafka needs a plugin for the tiered topics: "+admin.Some(slices.Sorted(maps.Keys(s.Tiers)))+".",
			"Give its brokers the one that remote.log.storage.manager.class.name names, and set remote.log.metadata.manager.listener.name.")
	}
	groups, err := admin.ListGroups(ctx, client)
	if err != nil {
		return nil, err
	}
	var left Findings
	ensemble, err := ensembleOf(s, to)
	if err == nil {
		left, err = readZnodes(ctx, s, ensemble, to.Profile, true)
	}
	if err != nil {
		left.add(Warning, "The ensemble is not checked for leftovers of an earlier migration: "+err.Error()+".",
			"Run this where the ensemble can be reached, with its settings in the profile.")
	}
	return slices.Concat(found, checkGroupProtocols(groups), left), nil
}

func askKafka4Report(ctx context.Context, client *admin.Client, broker int32) (*cluster.Kafka4Report, error) {
	ctx, cancel := context.WithTimeout(ctx, admin.BrokerTimeout)
	defer cancel()
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(cluster.Kafka4Tag, []byte{})
	response, err := request.RequestWith(ctx, client.Requests.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	report, err := &cluster.Kafka4Report{}, errors.New("there is no report for this user")
	response.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == cluster.Kafka4Tag {
			err = json.Unmarshal(value, report)
		}
	})
	return report, err
}

func checkOldClients(reports map[int32]*cluster.Kafka4Report) Findings {
	type client struct{ id, host string }
	requests, last := map[client][]string{}, map[client]int64{}
	var found Findings
	var since int64
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		since = max(since, reports[id].SinceMs)
		for _, old := range reports[id].OldClients {
			c := client{old.ID, old.Host}
			requests[c], last[c] = append(requests[c], fmt.Sprintf("%s v%d", kmsg.NameForKey(old.Key), old.Version)), max(last[c], old.LastMs)
		}
		if reports[id].MoreClients {
			found.add(Warning, fmt.Sprintf("Broker %d has seen more old clients than it lists.", id), "Update those listed, restart the broker, and check again.")
		}
	}
	moment := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	for _, c := range slices.SortedFunc(maps.Keys(requests), func(a, b client) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.host, b.host)) }) {
		used := strings.Join(slices.Compact(slices.Sorted(slices.Values(requests[c]))), ", ")
		found.add(Warning, fmt.Sprintf("The client %q at %s sends requests that Kafka 4 refuses, last at %s: %s.", c.id, c.host, moment(last[c]), used),
			"Update its library, or raise the version of Kafka in its configuration to 2.1 or later. A broker lists it until the broker restarts.")
	}
	if len(reports) > 0 {
		found.add(Note, "Old clients are known only if they have sent a request since "+moment(since)+", the last start of a broker.",
			"Check again when programs that run rarely have run.")
	}
	return found
}

func checkNewTransactions(reports map[int32]*cluster.Kafka4Report) (found Findings) {
	var clients []string
	for _, report := range reports {
		for _, client := range report.NewTransactions {
			clients = append(clients, fmt.Sprintf("%q at %s", client.ID, client.Host))
		}
	}
	if slices.Sort(clients); len(clients) > 0 {
		found.add(Warning, "Producers with Kafka 4's transactions, which Apache's brokers serve only at the end of the migration: "+
			admin.Some(slices.Compact(clients))+".",
			"Restart them as soon as the first of Apache's brokers runs. Otherwise some libraries abort every transaction from then on.")
	}
	return found
}

func checkOffsetsReplicas(reports map[int32]*cluster.Kafka4Report) Findings {
	var unloadable, unchecked []string
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for _, partition := range reports[id].Unloadable {
			unloadable = append(unloadable, fmt.Sprintf("%d on broker %d", partition, id))
		}
		for _, partition := range reports[id].Unchecked {
			unchecked = append(unchecked, fmt.Sprintf("%d on broker %d", partition, id))
		}
	}
	var found Findings
	if len(unloadable) > 0 {
		found.add(Critical, "Partitions of __consumer_offsets that Kafka 4 cannot load, so that all their groups would stop: "+admin.Some(unloadable)+".",
			"The brokers repair them by compaction. If this lasts, their logs say why: look for \"Kafka 4\".")
	}
	if len(unchecked) > 0 {
		found.add(Warning, "Partitions of __consumer_offsets that are not checked for Kafka 4 yet: "+admin.Some(unchecked)+".", "Ask again in a moment.")
	}
	return found
}

func checkGroupProtocols(groups []admin.ListedGroup) Findings {
	var names []string
	for _, group := range groups {
		if strings.EqualFold(group.Type, "consumer") && group.State != "Empty" {
			names = append(names, group.Name)
		}
	}
	var found Findings
	if len(names) > 0 {
		found.add(Warning, "Groups with the consumer protocol, which Apache's brokers serve only at the end of the migration: "+strings.Join(names, ", ")+".",
			"Restart their members with group.protocol=classic, one at a time. The groups keep their offsets.")
	}
	return found
}

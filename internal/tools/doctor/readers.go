package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"understudy/internal/tools/admin"
)

// CheckGroups finds groups that have missed records, or will. r may be nil.
func CheckGroups(s *admin.ClusterState, r *admin.Readers) Findings {
	if r == nil {
		return nil
	}
	var found, lost Findings
	for _, name := range slices.Sorted(maps.Keys(r.Groups)) {
		var deleted, beyond []string
		var count int64
		for _, p := range r.Groups[name] {
			if p.Deleted() > 0 {
				count += p.Deleted()
				deleted = append(deleted, fmt.Sprintf("offsets %d to %d of %s-%d", p.Committed, p.First-1, p.Topic, p.Partition))
			}
			if p.Beyond() {
				beyond = append(beyond, fmt.Sprintf("%d in %s-%d, which ends at %d", p.Committed, p.Topic, p.Partition, p.End))
			}
		}
		if len(deleted) > 0 {
			one := found.add(Warning, fmt.Sprintf("The brokers have deleted up to %d record%s that group %s had not read: %s.",
				count, admin.Plural(int(count)), name, admin.Some(deleted)),
				"Raise the retention of the topics, so that no more are deleted. Let the group continue with auto.offset.reset=earliest: "+
					"with latest, it also skips the records that are left.")
			if one.Kind = ReadersHindered; count == int64(len(deleted)) { // one offset in each: the marker that ends a transaction, most likely
				one.Severity = Note
			}
			if r.Idle[name] {
				one.Severity = Note
				one.Remedy = "The group has no members. If it is still needed, let it continue with auto.offset.reset=earliest. Otherwise delete it:"
				one.Command = "understudy group delete --cluster " + bootstrap(s) + " -- " + shellWord(name)
			}
		}
		if len(beyond) > 0 {
			lost.add(Warning, fmt.Sprintf("Group %s has committed offsets that the logs do not reach: %s. Unless these offsets were set "+
				"by hand, records that it has read are lost.", name, admin.Some(beyond)),
				"The group can miss new records up to these offsets. Stop it, and reset it to the offsets at which the logs ended "+
					"after the loss, or delete it if it is no longer used. This shows its offsets:",
				tool(s, "kafka-consumer-groups")+" --describe --group "+shellWord(name)).Kind = RecordsLost
		}
	}
	return append(found, lost.limited()...)
}

// Transactions are open all the time where producers use them. Only old ones are findings.
const (
	transactionNoteAge    = 2 * time.Second
	transactionWarningAge = time.Minute // the default of transaction.timeout.ms
)

// CheckTransactions describes the transactions that began at least minAge before now, with a finding for each.
func CheckTransactions(s *admin.ClusterState, open []admin.OpenTransaction, now time.Time, minAge time.Duration) Findings {
	var order []admin.OpenTransaction
	places := map[int64][]string{}
	for _, one := range open {
		if places[one.ProducerID] == nil {
			order = append(order, one)
		}
		places[one.ProducerID] = append(places[one.ProducerID],
			fmt.Sprintf("%s-%d from offset %d on (%d held back)", one.Topic, one.Partition, one.From, one.End-one.From))
	}
	var found Findings
	for _, one := range order {
		age, severity := max(0, now.Sub(one.Began)), Note
		if age < minAge {
			continue
		}
		if age >= transactionWarningAge && !one.Began.IsZero() {
			severity = Warning
		}
		subject, remedy := "An open transaction", "If it does not end, this finds out whether it hangs:"
		call := tool(s, "kafka-transactions")
		command := fmt.Sprintf("%s find-hanging --topic %s --partition %d", call, shellWord(one.Topic), one.Partition)
		if one.ID != "" {
			subject = fmt.Sprintf("The transaction of %s, open since %s,", one.ID, admin.TimeText(one.Began))
			remedy = "Let its producer commit it. Otherwise the coordinator aborts it at " + admin.TimeText(one.Deadline) + ". This shows it:"
			command = call + " describe --transactional-id " + shellWord(one.ID)
		}
		if one.Decided {
			remedy = fmt.Sprintf("It is decided, but its markers are missing. They need a leader and enough replicas in sync. "+
				"If that holds, restart its coordinator, broker %d. This shows it:", one.Coordinator)
		}
		found.add(severity, subject+" keeps consumers with read_committed from reading "+admin.Some(places[one.ProducerID])+".",
			remedy, command).Kind = ReadersHindered
	}
	return found
}

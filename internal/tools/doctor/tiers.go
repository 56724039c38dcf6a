package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// checkTiers finds what is wrong with tiered storage. A store fails for many partitions at a time, so each kind of
// problem is one finding.
func checkTiers(s *admin.ClusterState) Findings {
	if len(s.Tiers) == 0 {
		return nil
	}
	var replicas tieredReplicas
	for i := range s.Folders {
		if f := &s.Folders[i]; f.Tier != nil && s.Assigns(f) && s.Runs(f.Broker) {
			replicas = append(replicas, f)
		}
	}
	slices.SortFunc(replicas, func(a, b *admin.Folder) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker))
	})
	return slices.Concat(checkBrokersTier(s, replicas), replicas.checkFailures(), replicas.checkGaps(), replicas.checkWaiting(),
		checkUntoldBacklog(s), checkRemoteMetadata(s))
}

// tieredReplicas are folders with a TierStatus, sorted.
type tieredReplicas []*admin.Folder

func (r tieredReplicas) where(meets func(*cluster.TierStatus) bool) tieredReplicas {
	return slices.DeleteFunc(slices.Clone(r), func(f *admin.Folder) bool { return !meets(f.Tier) })
}

func (r tieredReplicas) String() string {
	var names []string
	var brokers []int32
	for _, f := range r {
		names, brokers = append(names, fmt.Sprintf("%s-%d", f.Topic, f.Partition)), append(brokers, f.Broker)
	}
	return admin.Some(slices.Compact(names)) + " (" + admin.BrokerList(brokers) + ")"
}

func checkBrokersTier(s *admin.ClusterState, replicas tieredReplicas) (found Findings) {
	lacking := slices.DeleteFunc(slices.Clone(s.Brokers), func(id int32) bool {
		return !s.LacksTier(id) && !slices.ContainsFunc(replicas, func(f *admin.Folder) bool { return f.Broker == id && f.Tier.Off })
	})
	if len(lacking) == 0 {
		return nil
	}
	var hosted []string
	for _, p := range partitionsWhere(s, func(p *admin.Partition) bool {
		return s.Tiers[p.Topic] != nil && slices.ContainsFunc(p.Replicas, func(id int32) bool { return slices.Contains(lacking, id) })
	}) {
		hosted = append(hosted, p.String())
	}
	problem, remedy := "There is no tiered storage on "+admin.BrokerList(lacking), "For each such broker, "+admin.TierRemedy+"."
	if len(hosted) > 0 {
		found.add(Critical, problem+", so these partitions with remote.storage.enable can neither catch up nor serve remote records there: "+
			admin.Some(hosted)+".", remedy)
	} else {
		found.add(Warning, problem+", but topics have remote.storage.enable. A broker of understudy does not start again like this.", remedy)
	}
	return found
}

// checkFailures gives the cause of the longest failure of each kind.
func (r tieredReplicas) checkFailures() (found Findings) {
	failing, longest := map[string]tieredReplicas{}, map[string]cluster.TierFailure{}
	for _, f := range r {
		for _, failure := range f.Tier.Failures {
			if failing[failure.To] = append(failing[failure.To], f); failure.ForMs >= longest[failure.To].ForMs {
				longest[failure.To] = failure
			}
		}
	}
	for _, to := range slices.Sorted(maps.Keys(failing)) {
		severity, remedy := remedyForTier(to)
		found.add(severity, fmt.Sprintf("Tiered storage has failed to %s for %s: %v. The cause: %s.",
			to, roughly(time.Duration(longest[to].ForMs)*time.Millisecond), failing[to], longest[to].Cause), remedy)
	}
	return found
}

// checkGaps believes only leaders: a follower learns late that the log start has moved.
func (r tieredReplicas) checkGaps() (found Findings) {
	gaps := r.where(func(t *cluster.TierStatus) bool { return t.Leads && t.Remote != nil && len(t.Remote.Gap) == 2 })
	if len(gaps) == 0 {
		return nil
	}
	first, gap := gaps[0], gaps[0].Tier.Remote.Gap
	one := found.add(Critical, fmt.Sprintf("Partitions with records that are in neither tier, at which consumers stop: %v. The first lacks the offsets %d to %d.",
		gaps, gap[0], gap[1]-1),
		"If "+admin.RemoteMetadataTopic+" has lost records, "+`"understudy tier restore `+first.Topic+`" finds the segments that the object store still has. `+
			`Until then, "understudy group reset" moves a group past the gap.`)
	one.Kind, one.Topic = RecordsLost, first.Topic
	one.LastResort = fmt.Sprintf(`To give up all records before the end of the gap, run "understudy tool kafka-delete-records" with this file: `+
		`{"version":1,"partitions":[{"topic":%q,"partition":%d,"offset":%d}]}`, first.Topic, first.Partition, gap[1])
	return found
}

// stalledCopy is enough for a segment of 1 GiB at 4 MB/s.
const stalledCopy = 5 * time.Minute

// checkWaiting finds work that does not advance, although nothing has failed.
func (r tieredReplicas) checkWaiting() (found Findings) {
	r = r.where(func(t *cluster.TierStatus) bool { return len(t.Failures) == 0 })
	stalled := r.where(func(t *cluster.TierStatus) bool {
		return t.Remote != nil && t.Remote.CopyLagSegments > 0 && t.CopyingForMs >= stalledCopy.Milliseconds()
	})
	if len(stalled) > 0 {
		found.add(Warning, fmt.Sprintf("Partitions whose backlog for tiered storage has not moved for %s or more: %v.", roughly(stalledCopy), stalled),
			"Check the object store, the network to it, and remote.log.manager.copy.max.bytes.per.second. The disks keep the segments until then.")
	}
	if resuming := r.where(func(t *cluster.TierStatus) bool { return t.Resuming }); len(resuming) > 0 {
		found.add(Warning, fmt.Sprintf("Empty partitions that serve no client until they have looked for their remote segments: %v.", resuming),
			"After a start or a restore, wait. Otherwise check the object store, and that "+admin.RemoteMetadataTopic+" has leaders.")
	}
	if loading := r.where(func(t *cluster.TierStatus) bool { return t.Unknown != "" }); len(loading) > 0 {
		severity := Note
		if len(loading.where(func(t *cluster.TierStatus) bool { return t.Leads && t.LogStart < t.LocalStart })) > 0 {
			severity = Warning
		}
		found.add(severity, fmt.Sprintf("Replicas that cannot use tiered storage yet: %v. The cause: %s.", loading, loading[0].Tier.Unknown),
			"After a start, or for the first tiered topic, wait. Otherwise check that "+admin.RemoteMetadataTopic+" has leaders, and that the brokers may read it.")
	}
	return found
}

// tierSetting returns a number of admin.ClusterState.TierSettings. It is negative for no limit, and if it is not known.
func tierSetting(s *admin.ClusterState, topic, key string) int64 {
	if number, err := strconv.ParseInt(s.TierSettings[topic][key], 10, 64); err == nil {
		return number
	}
	return -1
}

// checkUntoldBacklog is for Apache's leaders, which report no failures. One look cannot show whether their backlog moves.
func checkUntoldBacklog(s *admin.ClusterState) (found Findings) {
	const segmentsMin, bytesMin = 3, 1 << 30 // less can gather between two rounds of copies
	var names []string
	for _, topic := range slices.Sorted(maps.Keys(s.Tiers)) {
		for number, t := range s.Tiers[topic] {
			if t.WaitingBytes < 0 && t.Uncopied >= 0 && t.Uncopied == t.LocalFirst && t.LocalBytes > max(bytesMin, segmentsMin*tierSetting(s, topic, "segment.bytes")) {
				names = append(names, fmt.Sprintf("%s-%d", topic, number))
			}
		}
	}
	if len(names) > 0 {
		found.add(Note, "Partitions with several closed segments, none of which is in tiered storage: "+admin.Some(names)+".",
			`If UNCOPIED in "understudy topic show" does not grow, look for RemoteLogManager in the log of the leader.`)
	}
	return found
}

// checkRemoteMetadata finds out whether the list of the remote segments can be lost before they are.
func checkRemoteMetadata(s *admin.ClusterState) (found Findings) {
	const name, needed = admin.RemoteMetadataTopic, " Without its records, the brokers cannot find those in tiered storage."
	list := s.Topic(name)
	if list == nil {
		return nil
	}
	ms, bytes := tierSetting(s, name, "retention.ms"), tierSetting(s, name, "retention.bytes")
	severity, factor := Note, 0
	for i := range s.Topics {
		if topic := &s.Topics[i]; s.Tiers[topic.Name] != nil {
			factor = max(factor, topic.Factor())
			if kept := tierSetting(s, topic.Name, "retention.ms"); bytes >= 0 || kept < 0 || kept >= ms {
				severity = Warning
			}
		}
	}
	if ms >= 0 || bytes >= 0 {
		found.add(severity, "The retention of "+name+" has a limit."+needed, "Remove the limit:",
			fmt.Sprintf("understudy config set --cluster %s topic/%s retention.ms=-1 retention.bytes=-1", bootstrap(s), name))
	}
	if slices.ContainsFunc(list.Partitions, func(p admin.Partition) bool { return !p.Undescribed() && len(p.Target()) < factor }) {
		found.add(Warning, name+" has fewer replicas than a tiered topic."+needed, "Add replicas:",
			fmt.Sprintf("understudy cluster balance --cluster %s %s --replicas %d", bootstrap(s), name, factor))
	}
	return found
}

package doctor

import (
	"maps"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// sparingTiers corrects the remedies that would cost a cluster with tiered topics its remote records.
func (f Findings) sparingTiers(s *admin.ClusterState) Findings {
	if len(s.Tiers) == 0 {
		return f
	}
	first := "These topics are tiered: " + admin.Some(slices.Sorted(maps.Keys(s.Tiers))) + ". " +
		journal.RemedyForTieredDisk + " For other topics: "
	safer := strings.NewReplacer(
		journal.RemedyForFullDisk, first+strings.Replace(journal.RemedyForFullDisk, journal.RemedyForTieredDisk+" ", "", 1),
		remedyForFillingDisk, first+remedyForFillingDisk,
		remedyForFewInodes, first+remedyForFewInodes,
	)
	for i := range f {
		one := &f[i]
		one.Remedy = safer.Replace(one.Remedy)
		if strings.Contains(one.Problem, "delete the records before") { // a broker's advice
			one.Remedy += " To delete the records before an offset also gives up all earlier ones in the store."
		}
		if strings.Contains(one.LastResortCommand, "--election-type unclean") {
			one.LastResort += " A tiered partition without any log continues after its last copy."
		}
		if strings.Contains(one.Remedy, "partition.metadata") {
			one.Remedy += " Keep partition.metadata of a tiered topic: the brokers find its remote records by the id in that file."
		}
	}
	return f
}

// remedyForTier is for a cluster.TierFailure.
func remedyForTier(to string) (Severity, string) {
	const cause = "Remove the cause; a change of rsm.config.* needs a restart. "
	const objects = "Restore objects that are missing or damaged. Consumers and new replicas stop at these records until then. "
	switch to {
	case cluster.TierToRead:
		return Critical, cause + objects + "This finding ends a minute after the last failed read."
	case cluster.TierToAudit:
		return Critical, cause + objects + "Check that no rule of the bucket expires or archives objects."
	case cluster.TierToResume:
		return Critical, cause + "These partitions serve no client until then."
	case cluster.TierToOwn:
		return Warning, `If this cluster replaces the owner, run "understudy tier claim". Do not run it in a clone whose original is in use. ` +
			"Until then the brokers read the store, change nothing there, and keep new segments, so watch the free space."
	}
	return Warning, cause + "The brokers keep trying, and keep the segments until then, so watch the free space."
}

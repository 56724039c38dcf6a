package doctor

import (
	"maps"
	"slices"
	"strings"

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
		if strings.Contains(one.Remedy, "kafka-delete-records") {
			one.Remedy += " In a tiered topic, kafka-delete-records also gives up all earlier records in the store."
		}
		if strings.Contains(one.Remedy, "partition.metadata") {
			one.Remedy += " Keep partition.metadata of a tiered topic: the brokers find its remote records by the id in that file."
		}
	}
	return f
}

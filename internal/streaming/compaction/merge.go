package compaction

import (
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Merge returns what a log keeps of a batch, or nil, if it is pieced together from replicas that were cleaned at
// different times. removed says that the cleaner of a further replica has removed the whole batch.
//
// A value that any cleaner has removed must go: that replica may have dropped its tombstone or abort marker, and be the only
// one with that part of the log. Tombstones and markers stay if any replica has them, for the values that only it has.
func Merge(versions []record.Batch, removed bool) (record.Batch, error) {
	deletes := func(r record.Record) bool { return r.Value == nil || versions[0].Control() }
	holders := map[cluster.Offset]int{}
	fullest, most := versions[0], 0
	for _, version := range versions {
		deletions := 0
		for r, err := range version.Records(inflatedMax) {
			if err != nil {
				return nil, err
			}
			holders[r.Offset]++
			if deletes(r) {
				deletions++
			}
		}
		if deletions > most {
			fullest, most = version, deletions
		}
	}
	if removed && most == 0 {
		return nil, nil
	}
	return fullest.Clean(inflatedMax, func(r record.Record) bool {
		return deletes(r) || (!removed && holders[r.Offset] == len(versions))
	}, record.NoHorizon)
}

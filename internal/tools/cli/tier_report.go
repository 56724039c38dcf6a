package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// laterCopies is for a topic whose original has continued after a restore or a backup.
const laterCopies = "the object store has later records than this cluster. To get them in place of its own new ones, " +
	"delete the topic here, and restore it again before you claim it"

// showPlan prints what a restore brings back, and what it cannot.
func (r *restoration) showPlan() {
	if r.s.json {
		return
	}
	if r.Created {
		r.s.say("Topic %s (%s) is to be created, with %d replica%s:", r.Topic, r.ID, r.Replicas, admin.Plural(int(r.Replicas)))
	} else {
		r.s.say("Topic %s (%s) exists:", r.Topic, r.ID)
	}
	var rows [][]string
	for _, p := range r.Partitions {
		rows = append(rows, []string{fmt.Sprint(p.Partition), fmt.Sprint(p.Start), fmt.Sprint(p.End), fmt.Sprint(p.Segments), bytesText(p.Bytes)})
	}
	table(r.s.out, strings.Fields("PARTITION FIRST END RESTORED-SEGMENTS SIZE"), rows)
	var settings []string
	for _, key := range slices.Sorted(maps.Keys(r.Settings)) {
		settings = append(settings, key+"="+r.Settings[key])
	}
	if len(settings) > 0 {
		r.s.say("Settings: %s", strings.Join(settings, " "))
	}
	if r.Created && r.Replicas < r.stored.Replicas {
		r.s.say("It had %d replicas.", r.stored.Replicas)
	}
	if r.Created && r.stored.Settings == nil {
		r.s.say("The object store has neither the topic's settings nor its number of partitions. Check both before producers start.")
	}
	if r.Created {
		r.s.say("Not in the object store: the records from END on, the offsets of groups, and ACLs.")
	}
	for _, p := range r.Partitions {
		for _, loss := range r.lossesOf(&p) {
			r.s.say("Partition %d: %s.", p.Partition, loss)
		}
	}
}

func (r *restoration) lossesOf(p *cluster.RestoredPartition) (losses []string) {
	for _, gap := range p.Gaps {
		losses = append(losses, fmt.Sprintf("the offsets %d to %d were not uploaded, and do not come back", gap[0], gap[1]-1))
	}
	for _, cause := range p.Unusable {
		losses = append(losses, "left out: "+cause)
	}
	count := func(number int64, what string) {
		if number > 0 {
			losses = append(losses, fmt.Sprintf("%s: %d", what, number))
		}
	}
	count(int64(p.Undecided), "transactions that count as aborted, because their markers were not uploaded")
	if r.Created {
		count(int64(p.Diverged), "segments that are left out, because a later leader has replaced their records")
	} else if p.Diverged > 0 {
		losses = append(losses, laterCopies)
	}
	count(p.Deleted, "deleted offsets that --undelete brings back")
	return losses
}

// conclude says what has happened, and what is left to do.
func (r *restoration) conclude() {
	if r.dry || !r.changes() {
		r.s.say("Nothing was changed.")
		return
	}
	r.s.say("Restored topic %s.", r.Topic)
	if len(r.Lifted) > 0 {
		r.s.say("Its retention is lifted, because it would delete restored records. It was %s.", strings.Join(r.Lifted, " "))
	}
	if !r.stored.Ours {
		r.s.say(`Its new records stay on the disks. If no other cluster uses its remote segments, run "understudy tier claim %s".`, r.Topic)
	}
}

package standby

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"understudy/internal/streaming/standby/plan"
)

// storeCuts notes where the halted logs end. It keeps earlier entries: a replaced controller may have surveyed sealed logs.
func (m *manager) storeCuts(ctx context.Context, survey *plan.Survey) error {
	cuts := plan.Cuts{}
	for _, p := range survey.Partitions {
		cuts[p.TP.Topic] = append(cuts[p.TP.Topic], p.Report.End)
	}
	topics := slices.Sorted(maps.Keys(cuts))
	return cmp.Or(m.changeNotes(ctx, topics, func(i int, note *plan.Note) *plan.Note {
		note = cmp.Or(note, &plan.Note{SinceMs: m.began.SinceMs})
		if all := cuts[topics[i]]; len(all) > len(note.Cuts) {
			note.Cuts = append(note.Cuts, all[len(note.Cuts):]...)
		}
		return note
	})...)
}

func (s *Standby) readCuts(ctx context.Context, state *plan.State) (plan.Cuts, error) {
	notes, _, err := (&term{Standby: s, began: *state}).readNotes(ctx, nil)
	if err != nil {
		return nil, waiting(err.Error())
	}
	cuts := plan.Cuts{}
	for topic, note := range notes {
		if note.Cuts != nil {
			cuts[topic] = note.Cuts
		}
	}
	return cuts, nil
}

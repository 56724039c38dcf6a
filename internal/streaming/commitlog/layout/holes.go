package layout

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// unknownSize is that of a missing segment that no list had.
const unknownSize = 1

// findHoles compares the segments that stay with the list. A log that lacks its last segments only ends earlier: see commitlog.Log.LostTail.
func (d *decision) findHoles() {
	list := d.Listed
	rule := ListedSegment
	if base, traced := d.tracedBeginning(); traced {
		list = []Listed{{base, unknownSize}}
		rule = TracedSegment
		d.add(Step{Action: List, Base: base, Size: unknownSize})
		d.unproven = true
	}
	short := map[cluster.Offset]bool{}
	for n, listed := range list {
		i, found := d.findKept(listed.Base)
		if found && d.kept[i].size >= listed.Size {
			continue
		}
		if !found && i < len(d.kept) && d.start() < d.kept[i].base && d.needsPlaceholder(d.kept[:i], listed.Base, short) {
			d.add(Step{Action: Placeholder, Rule: rule, Base: listed.Base, Size: listed.Size, Offsets: Range{listed.Base, d.kept[i].base}})
			d.kept = slices.Insert(d.kept, i, kept{base: listed.Base, end: listed.Base})
			short[listed.Base] = true
		}
		if found && i+1 < len(d.kept) && !d.kept[i].overlap {
			d.addHole(i, listed.Size)
			short[listed.Base] = true
		}
		// A segment of another copy can have taken the place of some of the missing offsets. The rest is then missing after it.
		last, _ := d.findKept(d.listedEnd(n))
		last = min(last, len(d.kept)-1) - 1
		if last < 0 {
			continue
		}
		if k := d.kept[last]; d.isUnlistedCopy(k) && !short[k.base] && listed.Base < k.end && k.end < d.kept[last+1].base {
			d.addHole(last, k.size+unknownSize)
			short[k.base] = true
		}
	}
	for i, k := range d.kept {
		if k.short && !short[k.base] {
			d.addHole(i, k.size+unknownSize)
		}
	}
}

// isUnlistedCopy reports whether the list lacks a segment that it would have if the log had written it.
func (d *decision) isUnlistedCopy(k kept) bool {
	return k.size > 0 && d.Listed != nil && d.listedSize(k.base) == 0 && k.end <= d.plan.Flushed
}

func (d *decision) findKept(base cluster.Offset) (at int, found bool) {
	return slices.BinarySearchFunc(d.kept, base, func(k kept, base cluster.Offset) int { return cmp.Compare(k.base, base) })
}

// listedEnd returns where the n-th listed segment has ended at most.
func (d *decision) listedEnd(n int) cluster.Offset {
	if n+1 < len(d.Listed) {
		return d.Listed[n+1].Base
	}
	return d.plan.End
}

func (d *decision) addHole(i int, fullSize int64) {
	k := d.kept[i]
	d.add(Step{Action: Hole, Rule: ListedSegment, Base: k.base, Size: fullSize, Offsets: Range{k.end, d.kept[i+1].base}})
}

// needsPlaceholder reports whether nothing else accounts for a missing segment: not the hole before it, and not another
// replica's file that an operator has put there.
func (d *decision) needsPlaceholder(before []kept, base cluster.Offset, short map[cluster.Offset]bool) bool {
	if len(before) == 0 {
		return true
	}
	previous := before[len(before)-1]
	if short[previous.base] {
		return d.MayHaveRemote() // the store may have only one of the two
	}
	return previous.end <= base
}

// tracedBeginning returns the base of a missing first segment, for a log without a list. Only a clean stop leaves the leader
// epochs up to date. After another, the log's own deletions can have left an earlier epoch, so all traces must be there.
func (d *decision) tracedBeginning() (base cluster.Offset, found bool) {
	if d.Listed != nil || d.MayHaveRemote() || len(d.kept) == 0 {
		return 0, false
	}
	if d.Traces.Placeholder {
		return d.kept[0].base, true
	}
	base, found = d.missingBase(d.start())
	if !found || d.Clean {
		return base, found
	}
	indexed := slices.Contains(d.Traces.OffsetIndexes, base) && slices.Contains(d.Traces.TimeIndexes, base)
	return base, indexed && len(d.Epochs) > 0 && d.Epochs[0].Start < d.kept[0].base
}

// LostBeginning returns the offsets that any trace shows to be missing before the first segment. A list that begins
// there overrules the traces: retention shortens it first, and the leader epochs later.
func (f *Folder) LostBeginning() (lost Range, found bool) {
	if len(f.Listed) > 0 && len(f.Segments) > 0 && f.Listed[0].Base >= f.Segments[0].Base {
		return Range{}, false
	}
	base, found := f.missingBase(f.LogStart.Offset)
	if !found || f.Remote {
		return Range{}, false
	}
	return Range{max(base, f.LogStart.Offset), f.Segments[0].Base}, true
}

// missingBase looks for the traces of segments before the first one: their indexes, and an earlier leader epoch.
func (f *Folder) missingBase(start cluster.Offset) (base cluster.Offset, found bool) {
	if len(f.Segments) == 0 {
		return 0, false
	}
	first := f.Segments[0].Base
	if start >= first || (len(f.Epochs) > 0 && f.Epochs[0].Start == first) {
		return 0, false
	}
	deletedUpTo := cluster.Offset(-1) // the base of the last one that a broker was deleting
	for _, renamed := range f.Traces.Renamed {
		if renamed < first {
			deletedUpTo = max(deletedUpTo, renamed)
		}
	}
	orphans := slices.DeleteFunc(slices.Concat(f.Traces.OffsetIndexes, f.Traces.TimeIndexes), func(base cluster.Offset) bool {
		return base >= first || base <= deletedUpTo
	})
	switch {
	case len(orphans) > 0:
		return slices.Min(orphans), true
	case len(f.Epochs) == 0 || f.Epochs[0].Start >= first || deletedUpTo >= 0:
		return 0, false
	case start >= f.Epochs[0].Start: // it can be within a batch
		return 0, true
	}
	return f.Epochs[0].Start, true
}

package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Logs can only be read forwards. So a reading from the newest records reads windows of offsets, each before the last
// one, and a window counts when it is read to its end. A window has about the size of one fetch: a smaller one wastes
// round trips and bytes, and a larger one may never end under a quota.
type window struct {
	span
	newest  []Record // that match
	dropped bool     // more have matched than are wanted
	halved  bool     // because larger records come before it
}

// backwards reads the newest records.
func (r *recordReading) backwards(ctx context.Context, found *FoundRecords) error {
	whole := maps.Clone(r.spans)
	found.Windows = map[int32]int64{}
	for number := range whole {
		found.Windows[number] = max(1, cmp.Or(r.Windows[number], int64(r.Max)))
	}
	for len(r.wanting()) > 0 && r.mayContinue() {
		if err := r.readWindows(ctx, found.Windows); err != nil {
			return err
		}
	}
	all := r.merged()
	surplus := max(0, len(all)-r.Max)
	found.Records, found.Paused = all[surplus:], len(r.wanting()) > 0
	for _, older := range all[:surplus] {
		r.spans[older.Partition] = span{whole[older.Partition].from, older.Offset + 1}
	}
	found.Next = r.next(func(left span) int64 { return left.end })
	return nil
}

// readWindows reads a window of each wanting partition, and sets the sizes of the next ones.
func (r *recordReading) readWindows(ctx context.Context, sizes map[int32]int64) error {
	windows, numbers, rest := map[int32]*window{}, r.wanting(), r.spans
	r.spans = map[int32]span{}
	defer func() { r.spans = rest }()
	for _, number := range numbers {
		r.spans[number] = span{max(rest[number].from, rest[number].end-sizes[number]), rest[number].end}
		windows[number] = &window{span: r.spans[number]}
	}
	if err := r.fill(ctx, windows); err != nil {
		return err
	}
	for number, w := range windows {
		if left, incomplete := r.spans[number]; incomplete {
			sizes[number] = w.end - w.from
			if read := left.from - w.from; read > 0 && r.late {
				sizes[number] = max(1, read/2)
			}
			continue
		}
		twice := 2 * (w.end - w.from)
		if sizes[number] = cmp.Or(r.fitting(number), twice); r.Key == nil && r.Text == "" { // every record matches
			sizes[number] = min(sizes[number], twice)
		}
		if w.halved {
			sizes[number] = min(sizes[number], max(1, twice/4))
		}
		if w.dropped {
			w.from = w.newest[0].Offset
		}
		r.kept[number] = append(w.newest, r.kept[number]...)
		if rest[number] = (span{rest[number].from, w.from}); w.from <= rest[number].from || slices.Contains(r.failed, number) {
			delete(rest, number)
		}
	}
	return nil
}

// fitting returns the size of a window that one fetch should cover, or 0 if that is not known.
func (r *recordReading) fitting(number int32) int64 { return r.reach[number] - r.reach[number]/10 }

// fill reads windows. It tries to complete at least one, so that every reading makes progress.
func (r *recordReading) fill(ctx context.Context, windows map[int32]*window) error {
	r.visit = func(one *kgo.Record, visibility Visibility) bool {
		if w := windows[one.Partition]; r.matches(ctx, one) {
			if w.newest = append(w.newest, r.clipped(ctx, one, visibility)); len(w.newest) > r.Max {
				r.bytes -= len(w.newest[0].Key) + len(w.newest[0].Value)
				w.newest, w.dropped = w.newest[1:], true
			}
		}
		return true
	}
	for len(r.spans) > 0 && (r.mayContinue() || len(r.spans) == len(windows) && !r.late) {
		reading := slices.Sorted(maps.Keys(r.spans))
		if !r.mayContinue() {
			reading = reading[:1]
		}
		if err := r.stepInTime(ctx, reading); err != nil {
			return err
		}
		for number, left := range r.spans {
			if size := r.fitting(number); size > 0 && left.end-left.from > 3*size { // the records are larger than expected
				r.spans[number] = span{left.from + (left.end-left.from)/2, left.end}
				windows[number] = &window{span: r.spans[number], halved: true}
			}
		}
	}
	return nil
}

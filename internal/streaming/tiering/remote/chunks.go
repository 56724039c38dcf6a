package remote

import (
	"context"
	"slices"
	"time"
)

// A compressed or encrypted segment can be downloaded only in whole chunks, and batches cross their borders. So its pieces are
// cut at the last batch before a border. A download continues to that border, and hands the rest to the next piece as its head.
// Then a reader costs each chunk once.

// strideOf returns the distance of the borders at which to cut, or 0 if there are none, or the memory is too small for them.
func (r *Reader) strideOf(chunk int) int {
	if chunk == 0 || chunk > r.budget()/16 {
		return 0
	}
	return max(r.pieceBytes(0)/chunk, 1) * chunk
}

// border returns the first border at or after a position, or the segment's end. Without a stride, each position is one.
func (o *object) border(position int64) int64 {
	stride := int64(max(o.stride, 1))
	return min((position+stride-1)/stride*stride, int64(o.segment.Size))
}

// keepHeadLocked gives a piece its first bytes. The oldest heads make room, and are downloaded again if their readers come.
func (r *Reader) keepHeadLocked(p *piece, head []byte) {
	r.dropHeadLocked(p)
	p.head, r.heads, r.headBytes = slices.Clone(head), append(r.heads, p), r.headBytes+len(head)
	for r.headBytes > r.budget()/4 {
		r.dropHeadLocked(r.heads[0])
	}
}

func (r *Reader) dropHeadLocked(p *piece) {
	if p.head != nil {
		r.heads = slices.DeleteFunc(r.heads, func(other *piece) bool { return other == p })
		p.head, r.headBytes = nil, r.headBytes-len(p.head)
	}
}

// awaitsHead reports whether the piece before this one is being downloaded.
func (p *piece) awaitsHead() bool {
	at := slices.Index(p.of.pieces, p)
	return p.of.stride > 0 && p.head == nil && at > 0 && p.of.pieces[at-1].state == loading
}

// fill downloads the piece, but not a head that it has or is about to get.
func (d *download) fill(ctx context.Context) error {
	p, from, missing := d.piece, d.cut.position, d.into
	d.mu.Lock()
	headBytes, expected := min(int(p.of.border(from)-from), len(missing)), p.head != nil || p.awaitsHead()
	d.mu.Unlock()
	if expected {
		if err := d.opened.ReadAt(ctx, missing[headBytes:], from+int64(headBytes)); err != nil {
			return err
		}
		if missing = missing[:headBytes]; copy(missing, d.takeHead(ctx)) == headBytes {
			return nil
		}
	}
	return d.opened.ReadAt(ctx, missing, from)
}

func (d *download) takeHead(ctx context.Context) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.piece.awaitsHead() && ctx.Err() == nil {
		changed := d.changed
		d.mu.Unlock()
		d.Runner.Wait(ctx, time.Time{}, changed)
		d.mu.Lock()
	}
	defer d.dropHeadLocked(d.piece)
	return d.piece.head
}

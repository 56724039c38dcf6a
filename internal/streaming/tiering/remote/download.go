package remote

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/archive"
)

const downloadTimeout = time.Minute

// download is one attempt at a piece. It has copies of what it needs, and takes the lock only for its result.
type download struct {
	*Reader
	piece  *piece
	cut    cut
	opened archive.Object
	into   []byte
	own    int // so many bytes of into are the piece; the rest is the head of the next one
}

func (d *download) run(ctx context.Context) {
	ctx, cancel := d.Runner.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	step, bytes := d.read, len(d.into)
	if d.opened == nil {
		step, bytes = d.open, 0
	}
	finishLocked, err := step(ctx)
	p, o := d.piece, d.piece.of
	d.mu.Lock()
	if d.loads--; err == nil {
		err = finishLocked()
	}
	if p.failure = nil; err != nil {
		err, bytes = fmt.Errorf("remote segment %d (%s): %w", o.segment.First, o.segment.ID, err), 0
		d.releaseLocked(p)
		p.failure, p.since = err, d.Runner.Now()
	}
	d.passTurnLocked()
	d.mu.Unlock()
	d.OnDownload(o.log, bytes, err)
}

// open reads the manifest and the offset index. Then the wanted piece takes this one's turn.
func (d *download) open(ctx context.Context) (finishLocked func() error, err error) {
	first, o := d.piece, d.piece.of
	opened, err := d.Archive.Open(ctx, *o.segment)
	if err != nil {
		return nil, err
	}
	var index []byte
	pieceBytes, stride := d.pieceBytes(opened.ChunkSize()), d.strideOf(opened.ChunkSize())
	if int(o.segment.Size) > cmp.Or(stride, pieceBytes) {
		if index, err = opened.Index(ctx, archive.OffsetIndex); err != nil {
			return nil, err
		}
	}
	return func() error {
		o.opened, o.pieceBytes, o.stride = opened, max(pieceBytes, 2*stride), stride
		o.aheadMax = min(1+int(d.Runner.Now().Sub(first.since).Milliseconds()), aheadMax)
		o.split(index)
		d.releaseLocked(first)
		p := o.pieces[o.indexOf(first.wanted)]
		p.ahead = first.ahead
		d.startLocked(p, true)
		return nil
	}, nil
}

func (d *download) read(ctx context.Context) (finishLocked func() error, err error) {
	o := d.piece.of
	if len(d.into) > 0 {
		if err := d.fill(ctx); err != nil {
			return nil, err
		}
	}
	found := check(o.segment, d.cut, d.into[:d.own])
	got := content{data: d.into[:found.size], next: found.next, stable: math.MaxInt64}
	if found.transactional {
		got.stable = o.log.LastStableOffset()
		if got.aborted, err = d.abortedIn(ctx, o.log, record.Batch(got.data).BaseOffset(), got.next); err != nil {
			return nil, err
		}
	}
	return func() error { return d.adoptLocked(found, got) }, nil
}

// adoptLocked keeps the good batches. Without any, it corrects the cuts for the reader's next attempt, or returns the damage.
func (d *download) adoptLocked(found checked, got content) error {
	p, o := d.piece, d.piece.of
	switch {
	case !slices.Contains(o.pieces, p): // its cut has been disproved
	case found.size > 0 || len(d.into) == 0:
		p.state, p.content, p.usedAt = loaded, got, d.Runner.Now()
		o.addCut(p, cut{p.position + int64(found.size), got.next, true})
		if at := slices.Index(o.pieces, p) + 1; o.stride > 0 && at < len(o.pieces) && o.pieces[at].state != loaded {
			d.keepHeadLocked(o.pieces[at], d.into[found.size:])
		}
		return nil
	case found.damage == nil && found.needs <= d.budget():
		p.atLeast = found.needs
	case !p.proven:
		o.pieces = slices.DeleteFunc(o.pieces, func(other *piece) bool { return other == p })
	case !d.cut.proven: // it was proved during the download
	case found.damage == nil:
		return fmt.Errorf("the batch at offset %d has %d bytes, more than half of understudy.remote.read.memory.bytes", p.offset, found.needs)
	default:
		if after := found.afterDamage; after.offset > p.offset && o.pieces[o.indexOf(after.offset)] == p {
			o.addCut(p, after) // consumers can skip the batch
		}
		return fmt.Errorf("%w at byte %d, offset %d: %s", archive.ErrDamaged, p.position, p.offset, found.damage.Error())
	}
	d.releaseLocked(p)
	return nil
}

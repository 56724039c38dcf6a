package remote

import (
	"encoding/binary"
	"errors"
	"fmt"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/catalog"
)

// checked describes the good batches at the beginning of a download, and what follows them.
type checked struct {
	size          int
	next          cluster.Offset
	transactional bool

	needs       int   // the next batch is incomplete, and takes so many bytes
	damage      error // or it is wrong
	afterDamage cut   // then where the one after it seems to begin
}

// check examines the bytes of a segment from a cut on.
func check(s *catalog.Segment, from cut, data []byte) (found checked) {
	found.next = from.offset
	for at := from; at.position < int64(s.Size); at = (cut{from.position + int64(found.size), found.next, true}) {
		rest, left := data[found.size:], int(int64(s.Size)-at.position)
		if len(rest) < min(record.HeaderSize, left) {
			found.needs = record.HeaderSize
			return found
		}
		size, err := record.PeekSize(rest)
		if err != nil || size < record.HeaderSize || size > left {
			found.damage = errors.New("a batch has an impossible length")
			return found
		}
		if found.needs = min(size+peekBytes, left); found.needs > len(rest) {
			return found
		}
		batch, following := record.Batch(rest[:size]), s.Next()
		if size+peekBytes <= left {
			following = cluster.Offset(binary.BigEndian.Uint64(rest[size:]))
		}
		if found.damage = checkBatch(s, batch, at, following); found.damage != nil {
			found.afterDamage = cut{position: at.position + int64(size), offset: following}
			return found
		}
		found.size, found.next = found.size+size, batch.NextOffset()
		found.transactional = found.transactional || batch.Transactional()
	}
	found.next = s.Next()
	return found
}

// checkBatch also checks what no checksum covers: the offset by the neighbours, which leave gaps after a compaction, and the
// leader epoch by the catalog.
func checkBatch(s *catalog.Segment, batch record.Batch, at cut, following cluster.Offset) error {
	if batch.Magic() != record.CurrentMagic {
		return fmt.Errorf("a batch has format %d", batch.Magic())
	}
	if err := batch.Check(); err != nil {
		return err
	}
	base, next := batch.BaseOffset(), batch.NextOffset()
	fits := base == at.offset || base > at.offset && next <= following
	if !at.proven {
		fits = base <= at.offset && (next == at.offset+1 || next == following)
	}
	epoch, known := batch.LeaderEpoch(), s.EpochAt(base)
	if !fits || next > s.Next() || epoch != known && epoch != cluster.NoLeaderEpoch && known != cluster.NoLeaderEpoch {
		return fmt.Errorf("a batch has offset %d and leader epoch %d", base, epoch)
	}
	return nil
}

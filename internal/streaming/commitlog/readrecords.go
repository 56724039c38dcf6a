package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// ReadRecords is Read for consumers. It leaves out batches without records, which compaction keeps
// for the sequence numbers of producers. Several client libraries cannot handle them: if a response
// has nothing else, they fetch it again forever, or report an error; if two follow each other, they
// take the next batch for a record.
//
// If there are no records between from and upTo, the slice has a batch that leads the consumer to
// upTo. See record.Bridge and Slice.IsBridge.
func (r Reader) ReadRecords(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*Slice, error) {
	l := r.Log
	upTo = min(upTo, l.EndOffset())
	for next := from; ; {
		slice, err := r.Read(next, maxBytes, upTo, minOne)
		if err != nil || !l.Compacted() || slice.size == 0 {
			return slice, err
		}
		if err := slice.leaveOutEmpty(); err != nil { // a follower truncates its log
			return nil, fmt.Errorf("%w: %w", kerr.KafkaStorageError, errors.Join(err, slice.Close()))
		}
		if slice.size > 0 {
			return slice, nil
		}
		if err := slice.Close(); err != nil {
			return nil, err
		}
		if next = slice.next; next >= upTo {
			return l.BridgeSlice(from, next, maxBytes, minOne), nil
		}
	}
}

// IsBridge reports whether ReadRecords has found no records.
func (s *Slice) IsBridge() bool { return s.bridge }

// syntheticSlice returns a slice with one batch that is not in the log.
func syntheticSlice(batch record.Batch, from cluster.Offset, maxBytes int, minOne bool) *Slice {
	if !minOne && len(batch) > maxBytes {
		return emptySlice(from)
	}
	return &Slice{first: from, next: batch.NextOffset(), size: len(batch), apart: bytes.NewReader(batch)}
}

// leaveOutEmpty removes the fillers from the slice. See record.Batch.Filler.
func (s *Slice) leaveOutEmpty() error {
	var kept gathered
	chunk := scanBuffers.Get().(*[]byte)
	defer scanBuffers.Put(chunk)
	scanner := &headerScanner{file: s, path: s.path, limit: int64(s.size), chunk: *chunk}
	for position := int64(0); position < scanner.limit; {
		header, size, err := scanner.at(position)
		if err != nil {
			return err
		}
		if header.Count() != 0 {
			kept.add(position, size)
		}
		position += size
	}
	switch {
	case len(kept.runs) == 1: // sendfile can send it
		s.position += kept.runs[0].at
	case len(kept.runs) > 1:
		kept.from = io.NewSectionReader(sliceFile{s}, s.position, int64(s.size))
		s.apart = &kept
	}
	s.size = kept.size
	return nil
}

// gathered reads some runs of bytes as if they followed each other.
type gathered struct {
	from io.ReaderAt
	runs []run
	size int
}

type run struct {
	at     int64 // in from
	size   int64
	before int64 // the bytes of the runs before it
}

func (g *gathered) add(at, size int64) {
	if last := len(g.runs) - 1; last >= 0 && g.runs[last].at+g.runs[last].size == at {
		g.runs[last].size += size
	} else {
		g.runs = append(g.runs, run{at: at, size: size, before: int64(g.size)})
	}
	g.size += int(size)
}

func (g *gathered) ReadAt(p []byte, offset int64) (n int, err error) {
	for _, r := range g.runs[sort.Search(len(g.runs), func(i int) bool { return g.runs[i].before+g.runs[i].size > offset }):] {
		skip := offset + int64(n) - r.before
		part := p[n:min(len(p), n+int(r.size-skip))]
		got, err := g.from.ReadAt(part, r.at+skip)
		if n += got; got < len(part) {
			return n, err
		}
		if n == len(p) {
			return n, nil
		}
	}
	return n, io.EOF
}

package commitlog

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
)

// Logs of Apache's brokers can have messages of formats 0 and 1: from before Kafka 0.11, or because
// the topic's message.format.version was lowered. When such a log is loaded for the first time, its
// segments are rewritten with batches, which Apache's broker reads, too. Nothing else in this package
// has to know the old formats.
//
// Apache's brokers note the leader epoch of every batch, but not of old messages, and forget all
// epochs when a topic changes to an old format (UnifiedLog.initializeLeaderEpochCache). So only the
// offsets before the first known epoch are searched.

// oldMessagesEpoch is the leader epoch of batches that were old messages, unless a batch before them
// has a later one. Their real one is unknown. Apache's followers do not accept batches without any.
const oldMessagesEpoch cluster.LeaderEpoch = 0

// EndsWithoutEpoch reports whether leader epochs cannot show where this log diverges from another. Two replicas can
// have different old messages at one offset, and both have given them oldMessagesEpoch.
func (l *Log) EndsWithoutEpoch() bool {
	return l.LatestEpoch() == cluster.NoLeaderEpoch || l.epochs.invented && l.writer.predatesStart(l.EndOffset()-1)
}

// validateFetched is validateReplicated for a leader whose log may have had old messages. It returns what to append.
func validateFetched(l *Log, fetched []byte) (data []byte, valid int, maxTimestamp int64, err error) {
	valid, maxTimestamp, err = validateReplicated(fetched)
	switch first, end := record.Batch(fetched), l.EndOffset(); {
	case errors.Is(err, kerr.UnsupportedForMessageFormat): // the leader is Apache's, and has old segments
		data, _, err = messageset.Modernize(nil, fetched, max(oldMessagesEpoch, l.epochs.latest()), DecompressedMax)
	case err == nil && valid > 0 && first.BaseOffset() < end && l.StartOffset() < end && first.LeaderEpoch() == l.epochs.latest():
		// Each replica joins old messages by itself, so a shorter log ends within a batch of a longer one. Nothing else
		// gives two replicas different batches of one epoch.
		data, err = messageset.TrimFirst(fetched, end, DecompressedMax)
	default:
		return fetched, valid, maxTimestamp, err
	}
	if err == nil {
		valid, maxTimestamp, err = validateReplicated(data)
	}
	return data, valid, maxTimestamp, err
}

// convertOldFormats rewrites the segments that have old messages. start is the log's start offset.
func (l *loader) convertOldFormats(segments []*segment, start cluster.Offset) error {
	end, known := cluster.Offset(math.MaxInt64), l.epochs.list()
	if len(known) > 0 {
		end = known[0].start
	}
	found := false
	defer func() {
		if !found { // what holdsMessages has learned is not needed, and can be wrong: see markerFile
			l.epochs.entries = known
		}
	}()
	for _, s := range segments {
		if s.base >= end {
			break
		}
		old, err := l.holdsMessages(s, max(start, segments[0].base) < end)
		if err == nil && old {
			found, l.epochs.invented = true, len(known) == 0
			err = l.convertSegment(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// holdsMessages reports whether a segment has intact old messages: at its beginning, or anywhere.
// It learns the epochs of the batches before them.
func (l *loader) holdsMessages(s *segment, anywhere bool) (bool, error) {
	if s.size.Load() == 0 {
		return false, nil
	}
	file, err := l.location.files.fs.Open(s.log.path())
	if err != nil {
		return false, err
	}
	defer func() { _ = file.Close() }()
	reader := &batchReader{file: file, path: s.log.path, limit: s.length(), buffer: make([]byte, scanChunk)}
	for position := int64(0); position+magicAt < reader.limit; {
		head, err := reader.window(position, magicAt+1)
		if err != nil {
			return false, err
		}
		header, old := record.Batch(head), messageset.Holds(head)
		size, err := record.PeekSize(head)
		framed := err == nil && int64(size) <= reader.limit-position
		switch {
		case !framed, !old && !anywhere:
			return false, nil // damage is found when the segment is read
		case !old:
			l.epochs.learn(header.LeaderEpoch(), header.BaseOffset())
		case reader.isOldMessage(position, int64(size)):
			return true, nil
		}
		position += int64(size)
	}
	return false, nil
}

// convertSegment replaces a segment's file and deletes its indexes, which the loader then rebuilds.
// After a crash the file has the old content or the new one, and no index.
func (l *loader) convertSegment(s *segment) error {
	path, before := s.log.path(), s.size.Load()
	size, found, err := l.writeConverted(path, path+".tmp", max(oldMessagesEpoch, l.epochs.forOffset(s.base)))
	if err != nil || !found { // none of the messages can be read
		return errors.Join(err, l.location.files.fs.Remove(path+".tmp"))
	}
	for _, index := range []*entryFile{&s.index.offsets, &s.index.times} {
		if err := l.location.files.fs.Remove(index.file.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		index.onDisk = noIndexFile
	}
	if err := l.location.files.fs.SyncDir(l.location.path()); err != nil {
		return err
	}
	if err := l.location.files.fs.Rename(path+".tmp", path); err != nil {
		return err
	}
	if err := l.location.files.fs.SyncDir(l.location.path()); err != nil {
		return err
	}
	s.size.Store(size)
	s.integrity.startFound(size)
	l.location.dir().Logger.Info("converted messages of an old format", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
		"path", path, "before", before, "after", size)
	return nil
}

// writeConverted writes a file's content to another file, with batches instead of old messages. It
// reports whether it has found any of these.
func (l *loader) writeConverted(from, to string, epoch cluster.LeaderEpoch) (size int64, found bool, err error) {
	source, err := l.location.files.fs.Open(from)
	if err != nil {
		return 0, false, err
	}
	defer func() { _ = source.Close() }()
	target, err := l.location.files.fs.Create(to)
	if err != nil {
		return 0, false, err
	}
	info, err := source.Stat()
	if err == nil {
		found, err = l.copyConverted(target, source, info.Size(), epoch)
	}
	if err == nil {
		err = target.Sync()
	}
	if err == nil {
		info, err = target.Stat()
	}
	if err = errors.Join(err, target.Close()); err != nil {
		return 0, false, err
	}
	return info.Size(), found, nil
}

// copyConverted copies damaged batches and messages as they are, for the loader to find. It learns
// the epochs of the others.
func (l *loader) copyConverted(target io.Writer, source io.ReaderAt, size int64, epoch cluster.LeaderEpoch) (found bool, err error) {
	buffer, out := make([]byte, replacementBuffer), []byte(nil)
	damaged := 0
	for position := int64(0); position < size; {
		chunk := buffer[:min(int64(len(buffer)), size-position)]
		if n, err := source.ReadAt(chunk, position); n < len(chunk) {
			return false, err
		}
		converted, rest, err := messageset.Modernize(out[:0], chunk, epoch, DecompressedMax)
		out = converted
		if len(rest) < len(chunk) {
			if _, err := target.Write(out); err != nil {
				return false, err
			}
			for batch := range record.All(out) {
				epoch = max(epoch, batch.LeaderEpoch())
				l.epochs.learn(batch.LeaderEpoch(), batch.BaseOffset())
			}
			found = found || !bytes.Equal(out, chunk[:len(chunk)-len(rest)])
			position += int64(len(chunk) - len(rest))
			continue
		}
		first := size - position
		if stated, sizeErr := record.PeekSize(chunk); sizeErr == nil && int64(stated) <= first && damaged < irregularitiesMax {
			if err == nil && stated <= DecompressedMax {
				buffer = make([]byte, stated) // it was too small
				continue
			}
			first = int64(stated)
		}
		damaged++
		if _, err := io.Copy(target, io.NewSectionReader(source, position, first)); err != nil {
			return false, err
		}
		position += first
	}
	return found, nil
}

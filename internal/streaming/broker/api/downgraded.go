package api

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/replication"
)

// downgraded is a slice of a log for a client from before Kafka 0.11. Its batches are converted to
// message sets while they are sent, one at a time. So such a client costs the memory of a batch,
// however much it reads (KIP-283).
//
// The size has to be known before. It is that of the batches or, if that is more, of the first
// message set: clients only make progress with whole ones. Room that is left is filled with the
// beginning of a message, which clients ignore, because any response may end with a part of one.
type downgraded struct {
	source stored
	magic  int8
	from   cluster.Offset // the fetch offset
	size   int
	empty  bool // there are no records for the client
}

// stored is a slice that can be read piece by piece.
type stored interface {
	slice
	io.ReaderAt
}

// downgrade returns an error if the first batch cannot be converted. It takes ownership of source.
func downgrade(source stored, magic int8, from cluster.Offset) (*downgraded, error) {
	d := &downgraded{source: source, magic: magic, from: from, size: record.LengthOverhead}
	for set, err := range d.sets() {
		if err != nil {
			return nil, errors.Join(err, source.Close())
		}
		d.size = max(source.Size(), len(set))
		return d, nil
	}
	d.empty = true
	// There are only control records. The beginning of a message at least shows the client that the
	// log continues (LazyDownConversionRecords).
	return d, nil
}

// sets yields the message set of each batch that has any records for the client. The next one
// overwrites it.
func (d *downgraded) sets() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		unread := d.source.Size()
		reader := bufio.NewReaderSize(io.NewSectionReader(d.source, 0, int64(unread)), min(unread, copiedSliceBytes))
		var batch record.Batch
		var set []byte
		for unread > 0 {
			var err error
			if batch, err = readBatch(reader, batch, unread); err == nil {
				set, err = messageset.Downgrade(set[:0], batch, d.magic, d.from, commitlog.DecompressedMax)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if len(set) > 0 && !yield(set, nil) {
				return
			}
			unread -= len(batch)
		}
	}
}

// readBatch reads a batch of at most limit bytes into a buffer, which grows if necessary.
func readBatch(reader *bufio.Reader, buffer []byte, limit int) (record.Batch, error) {
	header, err := reader.Peek(record.LengthOverhead)
	if err != nil {
		return nil, fmt.Errorf("read a batch to convert it: %w: %w", kerr.KafkaStorageError, err)
	}
	size, err := record.PeekSize(header)
	if err != nil {
		return nil, err
	}
	buffer = slices.Grow(buffer[:0], min(size, limit))[:min(size, limit)]
	if _, err := io.ReadFull(reader, buffer); err != nil {
		return nil, fmt.Errorf("read a batch to convert it: %w: %w", kerr.KafkaStorageError, err)
	}
	batch, _, err := record.Next(buffer)
	return batch, err
}

func (d *downgraded) Size() int { return d.size }

func (d *downgraded) AppendTo(dst []byte) ([]byte, error) {
	out := appender(slices.Grow(dst, d.size))
	_, err := d.writeTo(&out)
	return out, err
}

func (d *downgraded) SendTo(conn net.Conn) (int64, error) { return d.writeTo(conn) }

func (d *downgraded) Close() error { return d.source.Close() }

// writeTo writes Size bytes. It stops before a batch that it cannot read or convert: the client then
// fetches from there, and gets the error.
func (d *downgraded) writeTo(out io.Writer) (sent int64, err error) {
	left := d.size
	write := func(data []byte) bool {
		var n int
		n, err = out.Write(data[:min(len(data), left)])
		sent += int64(n)
		left -= n
		return err == nil && left > 0
	}
	for set, failed := range d.sets() {
		if failed != nil {
			break
		}
		if !write(set) {
			return sent, err
		}
	}
	// The message's length exceeds what is left in any case.
	filling := make([]byte, min(max(left, record.LengthOverhead), copiedSliceBytes))
	binary.BigEndian.PutUint64(filling, uint64(1<<64-1))
	binary.BigEndian.PutUint32(filling[record.LengthOverhead-4:], uint32(max(left+1, record.HeaderSize)))
	for write(filling) {
		clear(filling)
	}
	return sent, err
}

// appender is an io.Writer that grows a slice.
type appender []byte

func (a *appender) Write(data []byte) (int, error) {
	*a = append(*a, data...)
	return len(data), nil
}

// adapt converts a partition's records if the client does not know their format, or refuses them
// (KafkaApis.handleFetchRequest). Its only error is commitlog.ErrWouldWait.
func (f *fetch) adapt(p *fetched, mayWait bool) error {
	log := f.h.logs.Get(cluster.TopicPartition{Topic: f.topic(p.partition), Partition: p.partition.Part.TP.Partition})
	if log == nil {
		return nil
	}
	config := log.Config()
	switch {
	case config.Compression != nil && *config.Compression == record.Zstd:
		p.refuse(kerr.UnsupportedCompressionType)
	case f.version >= 4:
	case !config.Downconversion && f.caller != replication.Follower:
		p.refuse(kerr.UnsupportedVersion)
	case p.records != nil:
		magic := int8(0)
		if f.version >= 2 {
			magic = 1
		}
		reader := commitlog.Reader{Log: log, MayWait: mayWait, Ticket: new(commitlog.Ticket)}
		unasked := f.version <= 2 && p.records.Size() > int(p.partition.Part.MaxBytes) // Apache's broker does not read this batch
		switch err := p.downgrade(f.h.replicas.BothTiers(reader), magic); {
		case errors.Is(err, commitlog.ErrWouldWait):
			return err
		case unasked && errors.Is(err, kerr.UnsupportedCompressionType):
		case err != nil:
			p.refuse(err)
		}
	}
	return nil
}

// downgrade converts the partition's records. If the first batches have none for the client, it
// continues after them, because the client cannot know where they end: they are control batches, or
// compaction has removed their records from the fetch offset on. If that read fails, p keeps the last
// slice, so that the call can be repeated.
func (p *fetched) downgrade(log replication.RecordReader, magic int8) error {
	for part := &p.partition.Part; ; {
		source := p.result.Slice
		p.records = nil
		converted, err := downgrade(source, magic, part.FetchOffset)
		if err != nil {
			return err
		}
		next := source.NextOffset()
		switch {
		case source.Size() == 0: // the next records are being downloaded
			return converted.Close()
		case source.IsBridge() && next >= p.result.HighWatermark: // the old formats have nothing like it
			return converted.Close()
		case !converted.empty || next >= p.result.HighWatermark:
			p.records = converted
			return nil
		}
		following, err := log.ReadRecords(next, int(part.MaxBytes), p.result.HighWatermark, true)
		if err != nil {
			p.records = source
			return err
		}
		_ = source.Close()
		p.result.Slice = following
	}
}

// refuse replaces a partition's records by an error.
func (p *fetched) refuse(err error) {
	if p.records != nil {
		_ = p.records.Close()
	}
	p.records, p.result, p.refused = nil, noRecords(err), true
}

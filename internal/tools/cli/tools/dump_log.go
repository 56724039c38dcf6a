package tools

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/javatext"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

func dumpLogTool() *Tool {
	const indexes, java = "brokers check and rebuild their indexes; understudy doctor DIRECTORY checks the records", "use Apache's tool"
	return &Tool{
		Name: "kafka-dump-log", About: "Print the files of a partition: segments, indexes and producer snapshots.",
		options: []option{
			{"files", fileValue, "The files, with commas. A folder means its segments.", ""},
			{"deep-iteration", noValue, "Print each record, not only the batches.", ""},
			{"print-data-log", noValue, "Also print keys and values.", ""},
			{"offsets-decoder", noValue, "Print keys and values as records of __consumer_offsets.", ""},
			{"transaction-log-decoder", noValue, "Print keys and values as records of __transaction_state.", ""},
			{"skip-record-metadata", noValue, "Leave out the offsets, times and sizes of records.", ""},
			{"max-bytes", intValue, "Read only this much of each segment.", ""},
			{"max-message-size", intValue, "Has no effect: batches of any size are read.", ""},
			{"json", noValue, `Print only the committed records, as "understudy produce --json" reads them.`, ""},
			{"verify-index-only", noValue, "", indexes}, {"index-sanity-check", noValue, "", indexes},
			{"cluster-metadata-decoder", noValue, "", java}, {"remote-log-metadata-decoder", noValue, "", java},
			{"key-decoder-class", maybeValue, "", java}, {"value-decoder-class", maybeValue, "", java},
		},
		run: runDumpLog,
	}
}

func runDumpLog(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := cmp.Or(args.require("files"), args.exclude("json", "max-bytes", "offsets-decoder", "transaction-log-decoder")); err != nil {
		return err
	}
	files, err := filesToDump(args.text("files"))
	if err != nil {
		return err
	}
	out := bufio.NewWriter(terminal.Out)
	defer func() { _ = out.Flush() }() // Run reports output that was not written
	if terminal.Out = out; args.has("json") {
		return dumpCommitted(ctx, terminal, files)
	}
	for _, path := range files {
		fmt.Fprintln(out, "Dumping", path)
		if filepath.Ext(path) == ".log" {
			err = dumpSegment(ctx, out, path, args)
		} else {
			err = dumpIndex(terminal, path)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// filesToDump replaces each folder by its segments. A single path may have commas.
func filesToDump(list string) (files []string, err error) {
	paths := strings.Split(strings.TrimRight(list, ","), ",")
	if _, err := os.Stat(list); err == nil {
		paths = []string{list}
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil {
			return nil, err
		} else if !info.IsDir() {
			files = append(files, path)
			continue
		}
		entries, err := os.ReadDir(path)
		before := len(files)
		for _, entry := range entries {
			if filepath.Ext(entry.Name()) == ".log" {
				files = append(files, filepath.Join(path, entry.Name()))
			}
		}
		if err != nil || len(files) == before {
			return nil, cmp.Or(err, fmt.Errorf("%s has no segments (*.log)", path))
		}
	}
	return files, nil
}

// baseOffsetOf returns the offset in the name of a file, or 0.
func baseOffsetOf(path string) int64 {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	offset, _ := strconv.ParseInt(name, 10, 64)
	return offset
}

func dumpSegment(ctx context.Context, out io.Writer, path string, args *arguments) error {
	fmt.Fprintln(out, "Log starting offset:", baseOffsetOf(path))
	invalid := func(bytes invalidBytes) {
		if !bytes.atEnd {
			fmt.Fprintf(out, "Found %d invalid bytes at position %d of %s\n", bytes.count, bytes.position, filepath.Base(path))
		} else if !args.has("max-bytes") {
			fmt.Fprintf(out, "Found %d invalid bytes at the end of %s\n", bytes.count, filepath.Base(path))
		}
	}
	return eachBatch(ctx, path, args.number("max-bytes", math.MaxInt64), func(b record.Batch, position int64) error {
		horizon := "OptionalLong.empty"
		if at, has := b.DeleteHorizon(); has {
			horizon = fmt.Sprintf("OptionalLong[%d]", at)
		}
		fmt.Fprintf(out, "baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d producerId: %d producerEpoch: %d "+
			"partitionLeaderEpoch: %d isTransactional: %t isControl: %t deleteHorizonMs: %s ", b.BaseOffset(), b.LastOffset(), b.Count(),
			b.BaseSequence(), b.LastSequence(), b.ProducerID(), b.ProducerEpoch(), b.LeaderEpoch(), b.Transactional(), b.Control(), horizon)
		valid := b.Check() == nil
		fmt.Fprintf(out, "position: %d %v: %d size: %d magic: %d compresscodec: %v crc: %d isvalid: %t\n",
			position, b.TimestampType(), b.MaxTimestamp(), len(b), b.Magic(), b.Codec(), b.CRC(), valid)
		if !args.has("deep-iteration") && decoderOf(args) == nil {
			return nil
		}
		records, err := recordsOf(b, valid)
		for _, one := range records {
			dumpRecord(out, b, one, args)
		}
		if valid {
			return err
		}
		if len(records) < int(b.Count()) {
			fmt.Fprintln(out, "| The rest of this batch cannot be read.")
		}
		return nil
	}, invalid)
}

func dumpRecord(out io.Writer, b record.Batch, one *kgo.Record, args *arguments) {
	size := func(data []byte) int {
		if data == nil {
			return -1
		}
		return len(data)
	}
	var parts, names []string
	if !args.has("skip-record-metadata") {
		sequence := b.BaseSequence()
		if sequence != record.NoSequence {
			sequence = record.AddSequence(sequence, int32(one.Offset-int64(b.BaseOffset())))
		}
		for _, header := range one.Headers {
			names = append(names, header.Key)
		}
		parts = append(parts, fmt.Sprintf("offset: %d %v: %d keySize: %d valueSize: %d sequence: %d headerKeys: [%s]",
			one.Offset, b.TimestampType(), one.Timestamp.UnixMilli(), size(one.Key), size(one.Value), sequence, strings.Join(names, ",")))
		if marker, is, _ := b.Marker(); is { // other control records have no details
			end := map[record.ControlType]string{record.Abort: "ABORT", record.Commit: "COMMIT"}[marker.Type]
			parts = append(parts, fmt.Sprintf("endTxnMarker: %s coordinatorEpoch: %d", end, marker.CoordinatorEpoch))
		}
	}
	if decode := decoderOf(args); decode != nil && !b.Control() {
		key, value, err := decode(one)
		if err != nil {
			value = fmt.Appendf(nil, "Error at offset %d, skipping. %s", one.Offset, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		if key != nil {
			parts = append(parts, "key: "+javatext.Decode(key))
		}
		if value != nil {
			parts = append(parts, "payload: "+javatext.Decode(value))
		}
	}
	if len(parts) > 0 {
		fmt.Fprint(out, "| ")
	}
	fmt.Fprintln(out, strings.Join(parts, " "))
}

// eachBatch visits the batches in the first bytes of a segment. It calls invalid for the bytes between and after them that are none.
func eachBatch(ctx context.Context, path string, limit int64, visit func(b record.Batch, position int64) error, invalid func(invalidBytes)) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	end := min(info.Size(), limit)
	in := bufio.NewReaderSize(file, 64<<10)
	for stretch, err := range commitlog.Stretches(path, file, end) {
		size := stretch.To - stretch.From
		switch {
		case errors.Is(err, commitlog.ErrOldFormat):
			return fmt.Errorf("position %d is damaged, or has a format from before Kafka 0.11, which needs Apache's tool", stretch.From)
		case err != nil:
		case stretch.IsBatch:
			batch := make(record.Batch, size)
			if _, err = io.ReadFull(in, batch); err == nil {
				err = visit(batch, stretch.From)
			}
		default:
			invalid(invalidBytes{position: stretch.From, count: size, atEnd: stretch.To == end})
			_, err = in.Discard(int(size))
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

type invalidBytes struct {
	position, count int64
	atEnd           bool
}

func recordsOf(b record.Batch, checked bool) ([]*kgo.Record, error) {
	read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, DisableCRCValidation: !checked},
		&kmsg.FetchResponseTopicPartition{RecordBatches: b}, decompressor(), nil)
	return read.Records, read.Err
}

var decompressor = sync.OnceValue(func() kgo.Decompressor { return kgo.DefaultDecompressor() })

package tools

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"
	"syscall"
	"time"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/schemaregistry"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrIdle is the result of PrintRecords if no record has come in time.
var ErrIdle = errors.New("no record came in time")

// pollRecordsMax is Java's max.poll.records. A rebalance waits until the records of a poll are written.
const pollRecordsMax = 500

// PrintRecords prints records until there were enough, or until none comes for a time. It returns
// their number. Negative limits do not apply. A group's offsets pass only records whose output was written.
func PrintRecords(
	ctx context.Context, terminal Terminal, client *kgo.Client, at *Positions, printer *RecordPrinter, limit int64, timeout time.Duration,
) (count int64, err error) {
	inGroup := client.OptValue(kgo.ConsumerGroup) != ""
	if inGroup {
		outliveReader() // the group would wait for a member that dies without leaving
	}
	defer client.AllowRebalance()
	defer func() {
		if errors.Is(err, syscall.EPIPE) { // the pipe has taken records that its reader has not
			at.abandoned.Store(true)
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), admin.RequestTimeout)
		defer cancel()
		if failed := cmp.Or(client.CommitMarkedOffsets(ctx), at.checkOwed()); failed != nil && (err == nil || admin.IsAny(err, context.Canceled, ErrIdle)) {
			err = fmt.Errorf("the offsets were not committed, so the group will read these records again: %w", admin.Refused(failed, ""))
		}
	}()
	warned := false
	for limit < 0 || count < limit {
		fetches := at.poll(ctx, terminal.Err, client, timeout)
		records := at.advance(terminal.Err, fetches, limit-count)
		printed, err := printer.printAll(ctx, records)
		client.MarkCommitRecords(records[:printed]...)
		if count += int64(printed); err != nil {
			return count, err
		}
		for _, failed := range fetches.Errors() {
			var lost *kgo.ErrDataLoss
			switch {
			case ctx.Err() != nil:
				return count, ctx.Err()
			case at.rejoins(failed.Err):
			case inGroup && errors.As(failed.Err, &lost): // every later run would end here, too
				fmt.Fprintf(terminal.Err, "WARN: partition %s-%d has lost records: the group was at offset %d, and continues at %d\n",
					lost.Topic, lost.Partition, lost.ConsumedTo, lost.ResetTo)
			case errors.Is(failed.Err, ErrIdle):
				at.finish(ctx, terminal.Err, client)
				return count, ErrIdle
			case errors.Is(failed.Err, kerr.UnknownTopicID):
				return count, fmt.Errorf("topic %s was deleted: %w", failed.Topic, failed.Err)
			case admin.IsAny(failed.Err, kerr.UnknownTopicOrPartition, kerr.LeaderNotAvailable):
				if !warned {
					fmt.Fprintf(terminal.Err, "WARN: %s does not exist yet; waiting for it\n", failed.Topic)
				}
				warned = true
			default:
				return count, failed.Err
			}
		}
	}
	return count, nil
}

// printAll prints and flushes records, and returns how many have certainly been written.
func (p *RecordPrinter) printAll(ctx context.Context, records []*kgo.Record) (printed int, err error) {
	for _, record := range records {
		if err = p.Print(ctx, record); err != nil {
			break
		}
		printed++
	}
	if err := p.Flush(); err != nil {
		return 0, fmt.Errorf("Unable to write to standard out, closing consumer: %w", err)
	}
	return printed, err
}

// GroupBalancers offers the assignors of Apache's consumer. The members of a group need one in common, and most
// clients have range.
func GroupBalancers() kgo.Opt {
	return kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer())
}

// RecordPrinter prints records as Kafka's DefaultMessageFormatter does.
type RecordPrinter struct {
	out                                      *bufio.Writer
	fields                                   map[string]bool // timestamp, partition, offset, headers, key and value
	separator, end, headersSeparator, absent string
	key, value                               func([]byte) string
	AsJSON                                   bool                   // one object in each line, with all fields
	Layout                                   *kgo.RecordFormatter   // replaces the fields; nil: none
	Registry                                 *schemaregistry.Client // decodes keys and values; nil: none
	Undecoded                                int                    // how many keys and values were printed as they are stored, although they name a schema
	Transactional                            bool                   // it has printed a record of a transaction
	warnings                                 io.Writer

	// FindRegistry sets Registry at the first record that seems to name a schema. It may be nil, and may return nil.
	FindRegistry func(context.Context) *schemaregistry.Client
}

// NewRecordPrinter takes the properties of the formatter.
func NewRecordPrinter(terminal Terminal, format map[string]string) (*RecordPrinter, error) {
	known := map[string]string{
		"print.timestamp": "false", "print.partition": "false", "print.offset": "false", "print.headers": "false", "print.key": "false", "print.value": "true",
		"key.separator": "\t", "line.separator": "\n", "headers.separator": ",", "null.literal": "null", "key.deserializer": "", "value.deserializer": "",
	}
	for name := range format {
		if _, ok := known[name]; !ok {
			return nil, usageError(fmt.Sprintf("understudy does not support --property %s: use one of those that --help lists", name))
		}
	}
	maps.Copy(known, format)
	p := &RecordPrinter{
		warnings: terminal.Err, out: bufio.NewWriter(terminal.Out), fields: map[string]bool{},
		separator: known["key.separator"], end: known["line.separator"], headersSeparator: known["headers.separator"], absent: known["null.literal"],
	}
	for name, value := range known {
		if field, ok := strings.CutPrefix(name, "print."); ok {
			p.fields[field] = strings.EqualFold(value, "true")
		}
	}
	var err1, err2 error
	p.key, err1 = deserializer(known["key.deserializer"])
	p.value, err2 = deserializer(known["value.deserializer"])
	return p, errors.Join(err1, err2)
}

// deserializer returns the function for one of Kafka's classes, which makes text of bytes.
func deserializer(class string) (func([]byte) string, error) {
	switch strings.TrimPrefix(class, "org.apache.kafka.common.serialization.") {
	case "", "StringDeserializer":
		return func(data []byte) string { return string(data) }, nil
	case "LongDeserializer":
		return numberOf(8, func(data []byte) int64 { return int64(binary.BigEndian.Uint64(data)) }), nil
	case "IntegerDeserializer":
		return numberOf(4, func(data []byte) int64 { return int64(int32(binary.BigEndian.Uint32(data))) }), nil
	}
	return nil, usageError(class + " is not supported: use StringDeserializer, LongDeserializer or IntegerDeserializer")
}

func numberOf(size int, decode func([]byte) int64) func([]byte) string {
	return func(data []byte) string {
		if len(data) != size {
			return fmt.Sprintf("(%d bytes instead of %d)", len(data), size)
		}
		return strconv.FormatInt(decode(data), 10)
	}
}

// Print adds a record to the output.
func (p *RecordPrinter) Print(ctx context.Context, record *kgo.Record) error {
	key, value, err := p.decode(ctx, record)
	if err != nil {
		return fmt.Errorf("partition %s-%d, offset %d: %w", record.Topic, record.Partition, record.Offset, err)
	}
	p.Transactional = p.Transactional || record.Attrs.IsTransactional()
	plain := *record
	if key != nil {
		plain.Key = key.JSON
	}
	if value != nil {
		plain.Value = value.JSON
	}
	line := p.out.AvailableBuffer()
	switch {
	case p.AsJSON:
		if line, err = json.Marshal(showRecord(record, key, value)); err != nil {
			return err
		}
		line = append(line, '\n')
	case p.Layout != nil:
		line = p.Layout.AppendRecord(line, &plain)
	default:
		line = p.appendFields(line, &plain)
	}
	_, err = p.out.Write(line)
	return err
}

// decode returns nil for a key or value that has no schema, or cannot be decoded. It only fails without a registry,
// because then another attempt can do better.
func (p *RecordPrinter) decode(ctx context.Context, record *kgo.Record) (key, value *schemaregistry.Decoded, err error) {
	const warningsMax = 10
	if p.FindRegistry != nil && schemaregistry.NamesSchema(record) {
		p.Registry, p.FindRegistry = p.FindRegistry(ctx), nil
	}
	key, keyErr := p.Registry.Key(ctx, record)
	if errors.Is(keyErr, schemaregistry.ErrNoFit) { // a binary number looks as if it named a schema
		keyErr = nil
	}
	value, valueErr := p.Registry.Value(ctx, record)
	for _, err := range []error{keyErr, valueErr} {
		if err == nil {
			continue
		}
		if errors.Is(err, schemaregistry.ErrOutage) || ctx.Err() != nil {
			return nil, nil, err
		}
		if p.Undecoded++; p.Undecoded <= warningsMax {
			fmt.Fprintf(p.warnings, "WARN: partition %s-%d, offset %d: %s\n", record.Topic, record.Partition, record.Offset, Printable(err.Error()))
		}
	}
	return key, value, nil
}

func (p *RecordPrinter) appendFields(line []byte, record *kgo.Record) []byte {
	printed := false
	field := func(name string, text func() string) {
		if !p.fields[name] {
			return
		}
		if printed {
			line = append(line, p.separator...)
		}
		line = append(line, text()...)
		printed = true
	}
	textOf := func(data []byte, read func([]byte) string) string {
		if data == nil {
			return p.absent
		}
		return read(data)
	}
	field("timestamp", func() string {
		kind, known := map[int8]string{0: "CreateTime:", 1: "LogAppendTime:"}[record.Attrs.TimestampType()]
		if !known {
			return "NO_TIMESTAMP"
		}
		return kind + strconv.FormatInt(record.Timestamp.UnixMilli(), 10)
	})
	field("partition", func() string { return "Partition:" + strconv.Itoa(int(record.Partition)) })
	field("offset", func() string { return "Offset:" + strconv.FormatInt(record.Offset, 10) })
	field("headers", func() string {
		if len(record.Headers) == 0 {
			return "NO_HEADERS"
		}
		texts := make([]string, len(record.Headers))
		for i, header := range record.Headers {
			texts[i] = header.Key + ":" + textOf(header.Value, func(data []byte) string { return string(data) })
		}
		return strings.Join(texts, p.headersSeparator)
	})
	field("key", func() string { return textOf(record.Key, p.key) })
	field("value", func() string { return textOf(record.Value, p.value) })
	if printed {
		line = append(line, p.end...)
	}
	return line
}

// Flush writes what was printed.
func (p *RecordPrinter) Flush() error { return p.out.Flush() }

package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kgo"
)

func producerTool() *Tool {
	return &Tool{
		Name: "kafka-console-producer", About: "Write each line of stdin as a record to a topic.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"broker-list", textValue, "The old name of --bootstrap-server.", ""},
			{"producer.config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"producer-property", manyValues, "KEY=VALUE, a client property; can be repeated.", ""},
			{"topic", textValue, "The topic.", ""},
			{"property", manyValues, "KEY=VALUE: parse.key, key.separator, parse.headers, headers.delimiter, headers.separator, headers.key.separator, null.marker, ignore.error.", ""},
			{"reader-config", fileValue, "A file with these properties.", ""},
			{"sync", noValue, "Wait for each record to be written.", ""},
			{"compression-codec", maybeValue, "none, gzip (without a value), snappy, lz4 or zstd.", ""},
			{"request-required-acks", textValue, "all (-1), 1 or 0.", ""},
			{"batch-size", numberValue, noEffect, ""},
			{"timeout", numberValue, noEffect, ""},
			{"message-send-max-retries", numberValue, "How often a refused record is sent again; default: 10.", ""},
			{"retry-backoff-ms", numberValue, noEffect, ""},
			{"request-timeout-ms", numberValue, noEffect, ""},
			{"metadata-expiry-ms", numberValue, noEffect, ""},
			{"max-block-ms", numberValue, noEffect, ""},
			{"max-memory-bytes", numberValue, noEffect, ""},
			{"max-partition-memory-bytes", numberValue, noEffect, ""},
			{"socket-buffer-size", numberValue, noEffect, ""},
			{"line-reader", textValue, "", "leave it out; it names a Java class"},
		},
		run: runProducer,
	}
}

const noEffect = "Without effect; Kafka's tool has it."

func runProducer(ctx context.Context, terminal Terminal, args *arguments) error {
	servers := cmp.Or(args.text("bootstrap-server"), args.text("broker-list"))
	if servers == "" {
		return usageError("Missing required option(s) [bootstrap-server]")
	}
	if err := args.require("topic"); err != nil {
		return err
	}
	format, err := args.properties("reader-config", "property")
	if err != nil {
		return err
	}
	reader, err := NewLineReader(args.text("topic"), format)
	if err != nil {
		return err
	}
	properties, err := args.properties("producer.config", "producer-property")
	if err != nil {
		return err
	}
	options, err := producerOptions(args, properties)
	if err != nil {
		return err
	}
	client, err := admin.Connection{Servers: servers, Properties: properties}.ConnectUntil(ctx, terminal.Err, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	warnOfRole(ctx, terminal, client)
	_, err = ProduceLines(ctx, terminal, reader, client.Requests, args.has("sync"))
	return err
}

var compressions = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func producerOptions(args *arguments, properties map[string]string) ([]kgo.Opt, error) {
	properties["client.id"] = cmp.Or(properties["client.id"], "console-producer")
	codec := "none"
	if args.has("compression-codec") {
		codec = cmp.Or(args.text("compression-codec"), "gzip")
	}
	delete(properties, "compression.type") // the option has precedence, and a default
	compression, known := compressions[codec]
	if !known {
		return nil, usageError("--compression-codec " + codec + ": use none, gzip, snappy, lz4 or zstd")
	}
	options := []kgo.Opt{kgo.ProducerBatchCompression(compression), kgo.AllowAutoTopicCreation()}
	options = append(options, kgo.RecordRetries(int(args.number("message-send-max-retries", 10))))
	if args.has("request-required-acks") {
		properties["acks"] = args.text("request-required-acks") // also an empty one
	}
	acks, err1 := takeChoice(properties, "acks", "all", "-1", "1", "0")
	idempotent, err2 := takeChoice(properties, "enable.idempotence", "true", "false")
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	fewer, weak := map[string]kgo.Acks{"1": kgo.LeaderAck(), "0": kgo.NoAck()}[acks]
	switch {
	case weak && idempotent == "true":
		return nil, usageError("Must set acks to all in order to use the idempotent producer.")
	case weak:
		options = append(options, kgo.RequiredAcks(fewer), kgo.DisableIdempotentWrite())
	case idempotent == "false":
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if size := take(properties, "max.request.size"); size != "" {
		bytes, err := strconv.ParseInt(size, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("max.request.size=%s: give a number of bytes", size)
		}
		options = append(options, kgo.ProducerBatchMaxBytes(int32(bytes)))
	}
	return options, nil
}

// ProduceLines writes a record for each line. It continues after a record that the cluster refused,
// and fails at the end. Without an error, it returns the number of records.
func ProduceLines(ctx context.Context, terminal Terminal, reader *LineReader, client *kgo.Client, wait bool) (int, error) {
	sent, failed := 0, 0
	var ended atomic.Int64
	var printing sync.Mutex
	done := func(record *kgo.Record, err error) {
		if ended.Add(1); err != nil {
			printing.Lock()
			defer printing.Unlock()
			failed++
			fmt.Fprintf(terminal.Err, "Error when sending message to topic %s with key: %s, value: %s with error: %v\n",
				record.Topic, sizeText(record.Key), sizeText(record.Value), outcomeOf(record, err))
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		cancel(watchAnswers(ctx, client.BufferedProduceRecords, ended.Load, func(waiting int64) {
			causes := admin.ReplacedBrokers(ctx, client)
			printing.Lock()
			defer printing.Unlock()
			fmt.Fprintf(terminal.Err, "WARN: records that have waited for %v without an answer: %d. %s\n", answerLate, waiting,
				cmp.Or(strings.Join(causes, " "), `See "understudy doctor".`))
		}))
	})
	stopped := func() error {
		for line, err := range ReadLines(ctx, terminal, func() string { return ">" }) {
			if err != nil {
				return err
			}
			record, err := reader.record(line)
			if err != nil {
				return err
			}
			if record == nil {
				continue
			}
			for _, name := range reader.newIgnoredFields(line) {
				printing.Lock()
				fmt.Fprintf(terminal.Err, "WARN: line %d: the field %q is ignored. A record has key, value, partition, time and headers.\n", reader.lines, name)
				printing.Unlock()
			}
			sent++
			client.Produce(ctx, record, done)
			if wait {
				if err := client.Flush(ctx); err != nil {
					return err
				}
			}
		}
		return nil
	}()
	if err := client.Flush(ctx); err != nil {
		if client.BufferedProduceRecords() > 0 {
			return 0, fmt.Errorf("%w; it is not known whether the last records were written", cmp.Or(context.Cause(ctx), err))
		}
		return 0, err
	}
	if stopped == nil && failed > 0 {
		return 0, ExitStatus(1)
	}
	return sent, stopped
}

const (
	answerLate = 10 * time.Second
	// answerBound is the delivery.timeout.ms of Java's producer. kgo waits for ever for a record that may be written.
	answerBound = 2 * time.Minute
)

// watchAnswers calls warn when records wait and none has ended for answerLate. It returns an error after answerBound, and
// nil when ctx ends.
func watchAnswers(ctx context.Context, waiting, ended func() int64, warn func(waiting int64)) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for quiet, before := time.Duration(0), ended(); quiet < answerBound; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if now := ended(); now != before || waiting() == 0 {
			quiet, before = 0, now
		} else if quiet += time.Second; quiet == answerLate {
			warn(waiting())
		}
	}
	return fmt.Errorf("no record has had an answer for %v", answerBound)
}

func sizeText(data []byte) string {
	if data == nil {
		return "null"
	}
	return fmt.Sprintf("%d bytes", len(data))
}

// LineReader makes a record of a line: HEADERS, KEY and VALUE with separators between them.
type LineReader struct {
	AsJSON               bool // each line is an object, as RecordPrinter writes it
	AsText               bool // the input may begin with a byte order mark, which Apache's tool takes for data
	Common               Envelope
	topic                string
	withKey, withHeaders bool
	lenient              bool // a line without a separator is a value
	keySeparator         string
	headersEnd           string
	headersSeparator     string
	headerKeySeparator   string
	nullMarker           string // "" if there is none
	lines                int
	ignored              map[string]bool // the unknown fields of the lines so far
}

// NewLineReader takes the properties of the reader.
func NewLineReader(topic string, format map[string]string) (*LineReader, error) {
	if topic == "" {
		return nil, usageError("the name of the topic is empty")
	}
	known := map[string]string{
		"parse.key": "false", "parse.headers": "false", "ignore.error": "false", "key.separator": "\t",
		"headers.delimiter": "\t", "headers.separator": ",", "headers.key.separator": ":", "null.marker": "",
	}
	for name := range format {
		if _, ok := known[name]; !ok {
			return nil, usageError(fmt.Sprintf("understudy does not support --property %s: use one of those that --help lists", name))
		}
	}
	maps.Copy(known, format)
	isTrue := func(name string) bool { return strings.EqualFold(known[name], "true") }
	r := &LineReader{
		topic: topic, withKey: isTrue("parse.key"), withHeaders: isTrue("parse.headers"), lenient: isTrue("ignore.error"),
		keySeparator: known["key.separator"], headersEnd: known["headers.delimiter"], headersSeparator: known["headers.separator"],
		headerKeySeparator: known["headers.key.separator"], nullMarker: known["null.marker"], ignored: map[string]bool{},
	}
	if r.headersEnd == r.headersSeparator || r.headersEnd == r.headerKeySeparator || r.headersSeparator == r.headerKeySeparator {
		return nil, usageError("headers.delimiter, headers.separator and headers.key.separator may not be equal")
	}
	isSeparator := r.nullMarker == r.keySeparator || r.nullMarker == r.headersEnd || r.nullMarker == r.headersSeparator || r.nullMarker == r.headerKeySeparator
	if r.nullMarker != "" && isSeparator {
		return nil, usageError("null.marker and a separator may not be equal")
	}
	return r, nil
}

// byteOrderMark begins the files of Windows' editors.
const byteOrderMark = "\ufeff"

// isUTF16 recognises the first line of a file that PowerShell has written.
func isUTF16(line string) bool {
	return (strings.HasPrefix(line, "\xff\xfe") || strings.HasPrefix(line, "\xfe\xff")) && strings.Contains(line, "\x00")
}

// newIgnoredFields returns the unknown fields of a valid line that no earlier one had.
func (r *LineReader) newIgnoredFields(line string) (names []string) {
	if !r.AsJSON {
		return nil
	}
	for _, name := range unknownFields(strings.TrimPrefix(line, byteOrderMark)) {
		if !r.ignored[name] {
			names, r.ignored[name] = append(names, name), true
		}
	}
	return names
}

// record returns the record of the next line, or nil for a blank line between objects of JSON.
func (r *LineReader) record(line string) (record *kgo.Record, err error) {
	if r.AsJSON || r.AsText && r.lines == 0 {
		line = strings.TrimPrefix(line, byteOrderMark)
	}
	switch r.lines++; {
	case r.AsText && r.lines == 1 && isUTF16(line):
		return nil, errors.New("nothing was sent: the input is in UTF-16; save it as UTF-8")
	case !r.AsJSON:
		if record, err = r.split(line); err != nil {
			return nil, err
		}
	case strings.TrimSpace(line) == "":
		return nil, nil
	default:
		if record, err = parseRecord(line); err != nil {
			return nil, fmt.Errorf("line %d, and those after it, were not sent: %w", r.lines, err)
		}
	}
	record.Topic = r.topic
	r.Common.Apply(record)
	return record, nil
}

func (r *LineReader) split(line string) (*kgo.Record, error) {
	record := &kgo.Record{}
	rest := line
	if r.withHeaders {
		headers, after, found := strings.Cut(rest, r.headersEnd)
		switch {
		case found:
			rest = after
			var err error
			if record.Headers, err = r.headers(headers); err != nil {
				return nil, err
			}
		case !r.lenient:
			return nil, fmt.Errorf("No headers delimiter found on line number %d: '%s'", r.lines, line)
		}
	}
	if r.withKey {
		key, after, found := strings.Cut(rest, r.keySeparator)
		switch {
		case found:
			record.Key, rest = r.field(key), after
		case !r.lenient:
			return nil, fmt.Errorf("No key separator found on line number %d: '%s'", r.lines, line)
		}
	}
	record.Value = r.field(rest)
	return record, nil
}

// field returns nil for the text that represents it.
func (r *LineReader) field(text string) []byte {
	if r.nullMarker != "" && text == r.nullMarker {
		return nil
	}
	return []byte(text)
}

func (r *LineReader) headers(text string) ([]kgo.RecordHeader, error) {
	if r.field(text) == nil {
		return nil, nil
	}
	var headers []kgo.RecordHeader
	for pair := range strings.SplitSeq(text, r.headersSeparator) {
		key, value, found := strings.Cut(pair, r.headerKeySeparator)
		if !found && !r.lenient {
			return nil, fmt.Errorf("No header key separator found in pair '%s' on line number %d", pair, r.lines)
		}
		header := kgo.RecordHeader{Key: key}
		if found {
			header.Value = r.field(value)
		}
		headers = append(headers, header)
	}
	return headers, nil
}

// ProducerDefaults returns the options of kafka-console-producer without arguments.
func ProducerDefaults() ([]kgo.Opt, error) { return producerOptions(&arguments{}, map[string]string{}) }

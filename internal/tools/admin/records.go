package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/schemaregistry"
)

// Record is a record as a person looks at it. Long keys, values and headers are cut off.
type Record struct {
	Partition              int32
	Offset                 int64
	Time                   time.Time
	Key, Value             []byte // nil: none; JSON if their schema has a Format
	KeySize, ValueSize     int    // of the whole key and value
	KeySchema, ValueSchema Schema
	Headers                []kgo.RecordHeader
	HeadersCut             bool
	Visibility             Visibility

	order time.Time // the latest Time in its partition so far
}

// Schema is the schema that a key or value names. It is zero if they name none.
type Schema struct {
	ID     string
	Format string // "": they are not decoded
	Err    error  // why not; nil: there is no registry
}

// RecordQuery says which records of a topic to read.
type RecordQuery struct {
	Topic      *Topic
	Partitions []int32 // nil: all
	// From is where to begin: earliest, offset or time. With "last", the reading goes back from the end.
	From Position
	// Next and Windows continue an earlier reading with the same From.
	Next, Windows map[int32]int64
	Key           []byte // as it is stored, or decoded; nil: records with any key
	Text          string // that the key, the value or a header contains, in any case
	Registry      *schemaregistry.Client
	Max           int // number of records
	Clip          int // how much to keep of a key, of a value, and of all headers together
}

// FoundRecords is the answer to a RecordQuery.
type FoundRecords struct {
	Records []Record        // by time
	Next    map[int32]int64 // where to continue; nil: everything is read
	Windows map[int32]int64 // how many offsets of each partition to read at once, going back
	// Passed and Left count the offsets that this reading has covered, and those that Next covers.
	Passed, Left int64
	Paused       bool     // the reading has reached a limit before it had Max records of each partition
	Slow         bool     // a quota or a slow broker has held it up
	Skipped      []string // why records are missing
}

// The limits of one reading. A search stops there, and can be continued.
const (
	keptBytesMax   = 64 << 20
	readingTimeMax = 2 * time.Second
	searchedMax    = 250_000 // records
	headersMax     = 100
	// answerTime is the part of its deadline that a reading leaves to its caller.
	answerTime = 2 * time.Second
)

// recordReading is a reading at work.
type recordReading struct {
	RecordQuery
	scanner
	key, text *sought
	kept      map[int32][]Record
	bytes     int
	searched  int
	undecoded error // why a search could not look into a key or value
	until     time.Time
	late      bool // a fetch was given up, so that the caller gets what there is
}

// ReadRecords reads records without joining a group. It does not wait for new ones. It reads the partitions that
// it can, and names the others.
func ReadRecords(ctx context.Context, client *Client, query RecordQuery) (*FoundRecords, error) {
	r := locateRecords(ctx, client, query)
	found := &FoundRecords{Passed: r.left()}
	read := r.forwards
	if query.From.Name == "last" {
		read = r.backwards
	}
	r.until = time.Now().Add(readingTimeMax)
	if err := read(ctx, found); err != nil {
		return nil, err
	}
	found.Left, found.Skipped, found.Slow = r.left(), r.skipped, r.throttled || r.late
	found.Passed -= found.Left
	if r.undecoded != nil {
		found.Skipped = append(found.Skipped, "Some keys or values were searched without being decoded: "+r.undecoded.Error()+".")
	}
	return found, nil
}

// ScanRecords passes all records that a query matches to a function, one partition after the other and up to the
// present ends. From "last" means all records. It fails if any record is missing. Transactions that are open get
// a moment to end first.
func ScanRecords(ctx context.Context, client *Client, query RecordQuery, each func(*kgo.Record, Visibility) error) (err error) {
	r := locateRecords(ctx, client, query)
	r.awaitTransactions(ctx)
	r.visit = func(one *kgo.Record, visibility Visibility) bool {
		if r.matches(ctx, one) {
			err = each(one, visibility)
		}
		return err == nil
	}
	for err == nil && r.undecoded == nil && len(r.skipped) == 0 && len(r.spans) > 0 {
		if failure := r.step(ctx, []int32{slices.Min(slices.Collect(maps.Keys(r.spans)))}); failure != nil {
			return failure
		}
	}
	if len(r.skipped) > 0 {
		return errors.New(r.skipped[0])
	}
	return cmp.Or(err, r.undecoded)
}

// awaitTransactions waits for a moment until no transaction is open within the spans.
func (r *recordReading) awaitTransactions(ctx context.Context) {
	ends := LogOffsets{r.topic.Name: make([]int64, len(r.topic.Partitions))}
	for number, left := range r.spans {
		ends[r.topic.Name][number] = left.end
	}
	for until := time.Now().Add(readingTimeMax); len(r.open) > 0 && ctx.Err() == nil && time.Now().Before(until); {
		time.Sleep(fetchWait) // Kafka's protocol has no event for it
		r.open = ReadTransactions(ctx, r.client, []Topic{*r.topic}, ends)
	}
}

// locateRecords finds where to begin and where to stop.
func locateRecords(ctx context.Context, client *Client, query RecordQuery) *recordReading {
	r := &recordReading{RecordQuery: query, key: newSought(string(query.Key)), text: newSought(query.Text), kept: map[int32][]Record{}}
	topics := []Topic{*query.Topic}
	ranges := ReadRanges(ctx, client, topics...)
	r.scanner = scanner{client: client, topic: query.Topic, open: ReadTransactions(ctx, client, topics, ranges.End), spans: map[int32]span{}, reach: map[int32]int64{}}
	since := ranges.First
	if query.From.Name == "time" && query.Next == nil {
		since = ReadOffsets(ctx, client, topics, OffsetsSince(time.UnixMilli(query.From.Number)))
	}
	var unreadable []string
	for _, p := range query.Topic.Partitions {
		next, continues := query.Next[p.Partition]
		left := span{since.Of(p.Topic, p.Partition), ranges.End.Of(p.Topic, p.Partition)}
		switch {
		case query.Partitions != nil && !slices.Contains(query.Partitions, p.Partition):
			continue
		case left.from < 0 || left.end < 0:
			unreadable = append(unreadable, p.String())
			continue
		case query.Next != nil && !continues:
			continue
		case continues && query.From.Name == "last":
			left.end = min(left.end, next)
		case continues:
			left.from = max(left.from, next)
		case query.From.Name == "offset":
			left.from = max(left.from, query.From.Number)
		}
		if left.from < left.end {
			r.spans[p.Partition] = left
		}
	}
	if len(unreadable) > 0 {
		r.skipped = append(r.skipped, "Partitions without a leader that answers cannot be read: "+Some(unreadable)+".")
	}
	return r
}

func (r *recordReading) left() (offsets int64) {
	for _, left := range r.spans {
		offsets += left.end - left.from
	}
	return offsets
}

// stepInTime is a step that does not wait until the deadline of the reading.
func (r *recordReading) stepInTime(ctx context.Context, numbers []int32) error {
	deadline, has := ctx.Deadline()
	if !has {
		return r.step(ctx, numbers)
	}
	fetching, cancel := context.WithDeadline(ctx, deadline.Add(-answerTime))
	defer cancel()
	err := r.step(fetching, numbers)
	if r.late = errors.Is(err, context.DeadlineExceeded); r.late {
		return ctx.Err()
	}
	return err
}

func (r *recordReading) mayContinue() bool {
	return !r.late && r.bytes < keptBytesMax && r.searched < searchedMax && time.Now().Before(r.until)
}

// wanting returns the partitions that have more to read, and have not given enough records.
func (r *recordReading) wanting() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.spans)), func(number int32) bool { return len(r.kept[number]) >= r.Max })
}

// forwards reads the earliest records.
func (r *recordReading) forwards(ctx context.Context, found *FoundRecords) error {
	whole := maps.Clone(r.spans)
	r.visit = func(one *kgo.Record, visibility Visibility) bool {
		if len(r.kept[one.Partition]) == r.Max {
			return false
		}
		if r.matches(ctx, one) {
			r.kept[one.Partition] = append(r.kept[one.Partition], r.clipped(ctx, one, visibility))
		}
		return true
	}
	for all := r.left(); len(r.wanting()) > 0 && (r.mayContinue() || r.left() == all && !r.late); {
		if err := r.stepInTime(ctx, r.wanting()); err != nil {
			return err
		}
	}
	all := r.merged()
	found.Records, found.Paused = all[:min(len(all), r.Max)], len(r.wanting()) > 0
	for _, surplus := range slices.Backward(all[len(found.Records):]) {
		r.spans[surplus.Partition] = span{surplus.Offset, whole[surplus.Partition].end}
	}
	found.Next = r.next(func(left span) int64 { return left.from })
	return nil
}

func (r *recordReading) next(offset func(span) int64) map[int32]int64 {
	if len(r.spans) == 0 {
		return nil
	}
	next := map[int32]int64{}
	for number, left := range r.spans {
		next[number] = offset(left)
	}
	return next
}

// merged puts the records of all partitions in the order of their times. Those of one partition keep their order,
// whatever times their producers gave them: otherwise no offset could say where to continue.
func (r *recordReading) merged() []Record {
	for _, records := range r.kept {
		var latest time.Time
		for i := range records {
			if records[i].Time.After(latest) {
				latest = records[i].Time
			}
			records[i].order = latest
		}
	}
	all := slices.Concat(slices.Collect(maps.Values(r.kept))...)
	slices.SortFunc(all, func(a, b Record) int {
		return cmp.Or(a.order.Compare(b.order), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	return all
}

// decodeKey returns the key as JSON if it has a schema, and otherwise as it is.
func (r *recordReading) decodeKey(ctx context.Context, one *kgo.Record) ([]byte, Schema) {
	if r.Registry != nil && len(one.Key) > decodedBytesMax {
		return one.Key, Schema{Err: errTooLargeToDecode}
	}
	decoded, err := r.Registry.Key(ctx, one)
	if errors.Is(err, schemaregistry.ErrNoFit) { // such as a binary number
		return one.Key, Schema{}
	}
	return r.decodedOr(one.Key, decoded, err)
}

func (r *recordReading) decodeValue(ctx context.Context, one *kgo.Record) ([]byte, Schema) {
	if r.Registry != nil && len(one.Value) > decodedBytesMax {
		return one.Value, Schema{Err: errTooLargeToDecode}
	}
	decoded, err := r.Registry.Value(ctx, one)
	return r.decodedOr(one.Value, decoded, err)
}

func (r *recordReading) decodedOr(stored []byte, decoded *schemaregistry.Decoded, err error) ([]byte, Schema) {
	if decoded == nil {
		decoded = schemaregistry.Inspect(stored)
	}
	switch {
	case decoded == nil:
		return stored, Schema{Err: err}
	case decoded.Format == "":
		return stored, Schema{ID: decoded.Schema, Err: err}
	}
	return decoded.JSON, Schema{ID: decoded.Schema, Format: decoded.Format}
}

func (r *recordReading) matches(ctx context.Context, one *kgo.Record) bool {
	r.searched++
	if r.Key == nil && r.Text == "" {
		return true
	}
	key, keySchema := r.decodeKey(ctx, one)
	if r.Key != nil && !r.key.is(one.Key) && !r.key.is(key) && !isString(key, keySchema, r.Key) {
		r.noteUndecoded(keySchema)
		return false
	}
	if r.text.isIn(key) || slices.ContainsFunc(one.Headers, func(h kgo.RecordHeader) bool { return r.text.isIn([]byte(h.Key)) || r.text.isIn(h.Value) }) {
		return true
	}
	value, valueSchema := r.decodeValue(ctx, one)
	r.noteUndecoded(keySchema)
	r.noteUndecoded(valueSchema)
	return r.text.isIn(value)
}

// noteUndecoded remembers that a search could not look into data, which may therefore match unnoticed.
func (r *recordReading) noteUndecoded(schema Schema) {
	if schema.Err != nil && !errors.Is(schema.Err, schemaregistry.ErrNoFit) {
		r.undecoded = schema.Err
	}
}

// isString reports whether decoded data are a JSON string with this text.
func isString(data []byte, schema Schema, text []byte) bool {
	var unquoted string
	return schema.Format != "" && bytes.HasPrefix(data, []byte(`"`)) && json.Unmarshal(data, &unquoted) == nil && unquoted == string(text)
}

// clipped copies what is shown of a record, so that the rest of its batch can be freed.
func (r *recordReading) clipped(ctx context.Context, from *kgo.Record, visibility Visibility) Record {
	clip := func(data []byte) []byte {
		if data == nil {
			return nil
		}
		r.bytes += min(len(data), r.Clip)
		return append([]byte{}, data[:min(len(data), r.Clip)]...)
	}
	key, keySchema := r.decodeKey(ctx, from)
	value, valueSchema := r.decodeValue(ctx, from)
	to := Record{
		Partition: from.Partition, Offset: from.Offset, Time: from.Timestamp, Visibility: visibility,
		Key: clip(key), Value: clip(value), KeySize: len(key), ValueSize: len(value), KeySchema: keySchema, ValueSchema: valueSchema,
	}
	room := r.Clip
	for i, header := range from.Headers {
		if room -= len(header.Key) + len(header.Value); room < 0 || i == headersMax {
			to.HeadersCut = true
			break
		}
		to.Headers = append(to.Headers, kgo.RecordHeader{Key: strings.Clone(header.Key), Value: clip(header.Value)})
	}
	return to
}

package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"
)

const (
	recordsUsual = 50
	recordsMax   = 500
	clipShort    = 4 << 10 // of each value in a list
	clipLong     = 1 << 20 // of a record on its own page
	// readersMax is how many pages read records at the same time. Each may need much memory for a moment.
	readersMax = 2
)

type recordsPage struct {
	Topic      string
	Count      string // how many records
	Partitions []int32
	Partition  string // "": all
	From       string // last, earliest, offset or time
	At         string // the offset or time
	Key, Text  string // what to search for
	Searching  bool
	Follow     bool
	Single     bool // the page is about one record

	Rows          []shownRecord
	Skipped       []string
	Passed, Total int64 // offsets, including those of the pages before
	Paused        bool  // the search has not found enough, and can continue
	Slow          bool
	Next          string // address; "": everything is read
	FollowURL     string
	StopURL       string
	Decodes       bool // there is a schema registry
}

type shownRecord struct {
	Partition  int32
	Offset     int64
	At, Clock  string
	Key, Value content
	Headers    []shownHeader
	HeadersCut bool
	Visibility admin.Visibility
	URL        string
}

type shownHeader struct {
	Key   string
	Value content
}

func showRecords(ctx context.Context, r *request) (*page, error) {
	p, wanted, err := r.recordQuery(ctx)
	if err != nil {
		return nil, err
	}
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case r.readers <- struct{}{}:
		defer func() { <-r.readers }()
	case <-ctx.Done():
		return nil, &pageError{http.StatusServiceUnavailable, "Other pages read records at the moment. Try again."}
	}
	found, err := admin.ReadRecords(ctx, client, *wanted)
	if err != nil {
		return nil, err
	}
	if found.Slow && found.Paused && len(found.Records) == 0 && !p.Searching {
		return nil, context.DeadlineExceeded
	}
	if p.Single && (len(found.Records) == 0 || found.Records[0].Offset != wanted.From.Number) {
		found.Records = nil // the next one is not the one that the address names
	}
	if p.From == "last" {
		slices.Reverse(found.Records) // the newest first
	}
	for i := range found.Records {
		p.Rows = append(p.Rows, r.shown(&found.Records[i]))
	}
	earlier, _ := strconv.ParseUint(r.URL.Query().Get("passed"), 10, 62) // 0 on the first page
	p.Passed = int64(earlier) + found.Passed
	p.Total, p.Skipped, p.Paused = p.Passed+found.Left, found.Skipped, found.Paused && len(p.Rows) < wanted.Max
	if found.Paused && !p.Searching && !p.Single {
		p.Skipped = append(p.Skipped, "There was too much to read, so some partitions follow on the next page.")
	}
	p.Slow = found.Slow && found.Paused
	p.link(r.URL, found.Next, found.Windows)
	return &page{Title: "Records of " + p.Topic, Section: "topics", Live: p.Follow, Body: p}, nil
}

// recordQuery reads the form of the page from its address.
func (r *request) recordQuery(ctx context.Context) (*recordsPage, *admin.RecordQuery, error) {
	_, topic, err := r.topic(ctx)
	if err != nil {
		return nil, nil, err
	}
	query := r.URL.Query()
	p := &recordsPage{
		Topic: topic.Name, Count: cmp.Or(query.Get("count"), strconv.Itoa(recordsUsual)), Partition: query.Get("partition"),
		From: cmp.Or(query.Get("from"), "last"), At: strings.TrimSpace(query.Get("at")), Key: query.Get("key"), Text: query.Get("text"),
		Single: query.Has("single"), Decodes: r.schemas != nil,
	}
	p.Searching = p.Key != "" || p.Text != ""
	p.Follow = query.Has("follow") && !p.Searching
	for _, partition := range topic.Partitions {
		p.Partitions = append(p.Partitions, partition.Partition)
	}
	wanted, err := p.query(&r.reachable(*topic)[0])
	if err != nil {
		return nil, nil, err
	}
	wanted.Registry = r.schemas
	return p, wanted, readNext(query.Get("next"), wanted)
}

// query returns what to read.
func (p *recordsPage) query(topic *admin.Topic) (*admin.RecordQuery, error) {
	most, err := strconv.Atoi(strings.TrimSpace(p.Count))
	if err != nil || most < 1 || most > recordsMax {
		return nil, badRequest("A page has 1 to %d records, not %q.", recordsMax, p.Count)
	}
	q := &admin.RecordQuery{Topic: topic, Text: p.Text, Max: most, Clip: clipShort}
	if p.Partition != "" {
		number, err := strconv.ParseInt(p.Partition, 10, 32)
		if err != nil || !slices.Contains(p.Partitions, int32(number)) {
			return nil, badRequest("Topic %s has no partition %s.", topic.Name, p.Partition)
		}
		q.Partitions = []int32{int32(number)}
	}
	if q.From, err = p.position(); err != nil {
		return nil, err
	}
	if p.Key != "" {
		q.Key = []byte(p.Key)
	}
	if p.Single {
		if p.Partition == "" || p.From != "offset" {
			return nil, badRequest("The address of a record has its partition and offset.")
		}
		q.Max, q.Clip = 1, clipLong
	}
	return q, nil
}

// position returns where to begin. An offset or time that the user has written counts, whatever the list says.
func (p *recordsPage) position() (from admin.Position, err error) {
	if p.At != "" && (p.From == "last" || p.From == "earliest") {
		p.From = "time"
		if _, isNumber := parseCount(p.At); isNumber {
			p.From = "offset"
		}
	}
	switch from.Name = p.From; from.Name {
	case "last", "earliest":
	case "offset":
		from.Number, err = parseOffset(p.At)
	case "time":
		var at time.Time
		at, err = parseTime(p.At)
		from.Number = at.UnixMilli()
	default:
		err = badRequest("%q is no place to begin: choose one from the list.", p.From)
	}
	return from, err
}

// readNext reads a list of PARTITION-OFFSET-WINDOW from an address. The window may be missing.
func readNext(text string, q *admin.RecordQuery) error {
	if text == "" {
		return nil
	}
	q.Next, q.Windows = map[int32]int64{}, map[int32]int64{}
	for pair := range strings.SplitSeq(text, ",") {
		var number int32
		var offset, window int64
		if read, _ := fmt.Sscanf(pair, "%d-%d-%d", &number, &offset, &window); read < 2 {
			return badRequest("The address is not complete.")
		}
		q.Next[number], q.Windows[number] = offset, window
	}
	return nil
}

// link makes the addresses of the pages that continue this one.
func (p *recordsPage) link(at *url.URL, next, windows map[int32]int64) {
	address := func(change func(url.Values)) string {
		query := at.Query()
		query.Del("done")
		change(query)
		return at.Path + "?" + query.Encode()
	}
	without := func(names ...string) string {
		return address(func(q url.Values) {
			for _, name := range names {
				q.Del(name)
			}
		})
	}
	p.FollowURL = without("from", "next", "passed", "at", "key", "text", "single", "follow") + "&follow=1"
	p.StopURL = without("follow")
	if len(next) > 0 && !p.Single {
		var pairs []string
		for number, offset := range next {
			pairs = append(pairs, fmt.Sprintf("%d-%d-%d", number, offset, windows[number]))
		}
		slices.Sort(pairs)
		p.Next = address(func(q url.Values) {
			q.Del("follow")
			q.Set("next", strings.Join(pairs, ","))
			q.Set("passed", strconv.FormatInt(p.Passed, 10))
		})
	}
}

func (r *request) shown(record *admin.Record) shownRecord {
	s := shownRecord{
		Partition: record.Partition, Offset: record.Offset, HeadersCut: record.HeadersCut, Visibility: record.Visibility,
		At: record.Time.UTC().Format(time.RFC3339Nano), Clock: record.Time.UTC().Format("2006-01-02 15:04:05.000"),
		Key: newContent(record.Key, record.KeySize), Value: newContent(record.Value, record.ValueSize),
		URL: fmt.Sprintf("%s?partition=%d&from=offset&at=%d&single=1", r.URL.Path, record.Partition, record.Offset),
	}
	s.Key.Schema, s.Value.Schema = schemaText(record.KeySchema), schemaText(record.ValueSchema)
	for _, header := range record.Headers {
		s.Headers = append(s.Headers, shownHeader{header.Key, newContent(header.Value, len(header.Value))})
	}
	return s
}

func schemaText(schema admin.Schema) string {
	switch {
	case schema.Format != "":
		return schema.Format + ", schema " + schema.ID
	case schema.Err != nil:
		return capital(schema.Err.Error()) + "."
	case schema.ID != "":
		return "This looks like data of schema " + schema.ID + ". To decode it, run understudy console --schema-registry URL."
	}
	return ""
}

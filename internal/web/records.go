package web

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

	"understudy/internal/admin"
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
	Key        string
	HasKey     bool
	Follow     bool
	Rows       []shownRecord
	Searched   int
	Skipped    []string
	Next       string // address; "": everything is read
	FollowURL  string
	StopURL    string
	Single     bool // the page is about one record
}

type shownRecord struct {
	Partition  int32
	Offset     int64
	At, Clock  string
	Key, Value content
	Headers    []shownHeader
	HeadersCut bool
	URL        string
}

type shownHeader struct {
	Key   string
	Value content
}

func showRecords(ctx context.Context, r *request) (*page, error) {
	_, topic, err := r.topic(ctx)
	if err != nil {
		return nil, err
	}
	query := r.URL.Query()
	p := recordsPage{
		Topic: topic.Name, Count: cmp.Or(query.Get("count"), strconv.Itoa(recordsUsual)), Partition: query.Get("partition"), From: cmp.Or(query.Get("from"), "last"), At: query.Get("at"),
		Key: query.Get("key"), HasKey: query.Get("key") != "", Follow: query.Has("follow") && query.Get("key") == "", Single: query.Has("single"),
	}
	for _, partition := range topic.Partitions {
		p.Partitions = append(p.Partitions, partition.Partition)
	}
	wanted, err := p.query(topic, query.Get("next"))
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
		return nil, &problem{http.StatusServiceUnavailable, "Other pages read records at the moment. Try again."}
	}
	found, err := admin.ReadRecords(ctx, client, *wanted)
	if err != nil {
		return nil, err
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
	p.Searched, p.Skipped = found.Searched, found.Skipped
	p.link(r.URL, found.Next)
	return &page{Title: "Records of " + topic.Name, Section: "topics", Live: p.Follow, Body: p}, nil
}

// query returns what to read. next is where an earlier page ended.
func (p *recordsPage) query(topic *admin.Topic, next string) (*admin.RecordQuery, error) {
	most, err := strconv.Atoi(strings.TrimSpace(p.Count))
	if err != nil || most < 1 || most > recordsMax {
		return nil, mistaken("A page has 1 to %d records, not %q.", recordsMax, p.Count)
	}
	q := &admin.RecordQuery{Topic: topic, From: admin.Position{Name: p.From, Number: int64(most)}, Max: most, Clip: clipShort}
	if p.Partition != "" {
		number, err := strconv.ParseInt(p.Partition, 10, 32)
		if err != nil || !slices.Contains(p.Partitions, int32(number)) {
			return nil, mistaken("Topic %s has no partition %s.", topic.Name, p.Partition)
		}
		q.Partitions = []int32{int32(number)}
	}
	switch p.From {
	case "last":
		if p.HasKey { // the whole topic may have to be searched
			q.From, p.From = admin.Position{Name: "earliest"}, "earliest"
		}
	case "earliest":
	case "offset":
		number, err := strconv.ParseInt(strings.TrimSpace(p.At), 10, 64)
		if err != nil || number < 0 {
			return nil, mistaken("%q is no offset: write a number, such as 1500.", p.At)
		}
		q.From.Number = number
	case "time":
		at, err := parseTime(p.At)
		if err != nil {
			return nil, err
		}
		q.From.Number = at.UnixMilli()
	default:
		return nil, mistaken("%q is no place to begin: choose one from the list.", p.From)
	}
	if p.HasKey {
		q.Key = []byte(p.Key)
	}
	if p.Single {
		if p.Partition == "" || p.From != "offset" {
			return nil, mistaken("The address of a record has its partition and offset.")
		}
		q.Max, q.Clip = 1, clipLong
	}
	return q, readNext(next, q)
}

// readNext reads PARTITION-OFFSET,PARTITION-OFFSET from an address.
func readNext(text string, q *admin.RecordQuery) error {
	if text == "" {
		return nil
	}
	q.Next = map[int32]int64{}
	for pair := range strings.SplitSeq(text, ",") {
		var number int32
		var offset int64
		if _, err := fmt.Sscanf(pair, "%d-%d", &number, &offset); err != nil {
			return mistaken("The address is not complete.")
		}
		q.Next[number] = offset
	}
	return nil
}

// link makes the addresses of the pages that continue this one.
func (p *recordsPage) link(at *url.URL, next map[int32]int64) {
	address := func(change func(url.Values)) string {
		query := at.Query()
		query.Del("done")
		change(query)
		return at.Path + "?" + query.Encode()
	}
	p.FollowURL = address(func(q url.Values) {
		q.Set("follow", "1")
		q.Set("from", "last")
		q.Del("next")
		q.Del("at")
		q.Del("key")
		q.Del("single")
	})
	p.StopURL = address(func(q url.Values) { q.Del("follow") })
	if len(next) > 0 && !p.Single {
		var pairs []string
		for number, offset := range next {
			pairs = append(pairs, fmt.Sprintf("%d-%d", number, offset))
		}
		slices.Sort(pairs)
		p.Next = address(func(q url.Values) { q.Set("next", strings.Join(pairs, ",")); q.Set("from", p.From) })
	}
}

func (r *request) shown(record *admin.Record) shownRecord {
	s := shownRecord{
		Partition: record.Partition, Offset: record.Offset, HeadersCut: record.HeadersCut,
		At: record.Time.UTC().Format(time.RFC3339Nano), Clock: record.Time.UTC().Format("2006-01-02 15:04:05.000"),
		Key: newContent(record.Key, record.KeySize), Value: newContent(record.Value, record.ValueSize),
		URL: fmt.Sprintf("%s?partition=%d&from=offset&at=%d&single=1", r.URL.Path, record.Partition, record.Offset),
	}
	for _, header := range record.Headers {
		s.Headers = append(s.Headers, shownHeader{header.Key, newContent(header.Value, len(header.Value))})
	}
	return s
}

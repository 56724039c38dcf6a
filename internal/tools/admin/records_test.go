package admin_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
)

// connect starts a broker and connects to it.
func connect(t *testing.T) *admin.Client {
	t.Helper()
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir()})
	must.NoError(t, err)
	t.Cleanup(func() { _ = cluster.Stop(context.Background()) })
	client, err := admin.Connection{Servers: cluster.Kafka()[0]}.Connect(io.Discard)
	must.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func TestReadRecords(t *testing.T) {
	client := connect(t)
	must.NoError(t, admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "t", Partitions: 2}))
	// Ten records in each partition, each a millisecond later than the one before.
	began := time.Now()
	producer, err := kgo.NewClient(append(client.Requests.Opts(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.ZstdCompression()))...)
	must.NoError(t, err)
	defer producer.Close()
	for i := range 20 {
		one := &kgo.Record{Topic: "t", Partition: int32(i % 2), Timestamp: began.Add(time.Duration(i) * time.Millisecond), Key: fmt.Append(nil, "k", i%3), Value: []byte(strings.Repeat("v", i)), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{byte(i)}}}}
		must.NoError(t, producer.ProduceSync(t.Context(), one).FirstErr())
	}
	state, err := admin.ReadMetadata(t.Context(), client)
	must.NoError(t, err)
	read := func(query admin.RecordQuery) (string, *admin.FoundRecords) {
		t.Helper()
		query.Topic, query.Clip = state.Topic("t"), 5
		if query.Max == 0 {
			query.Max = 100
		}
		found, err := admin.ReadRecords(t.Context(), client, query)
		must.NoError(t, err)
		var texts []string
		for _, r := range found.Records {
			texts = append(texts, fmt.Sprintf("%d-%d", r.Partition, r.Offset))
		}
		return strings.Join(texts, " "), found
	}
	for name, test := range map[string]struct {
		query admin.RecordQuery
		want  string
	}{
		"the last ones":             {admin.RecordQuery{From: admin.Position{Name: "last"}, Max: 3}, "1-8 0-9 1-9"},
		"the last of a partition":   {admin.RecordQuery{From: admin.Position{Name: "last"}, Max: 2, Partitions: []int32{0}}, "0-8 0-9"},
		"from an offset":            {admin.RecordQuery{From: admin.Position{Name: "offset", Number: 8}, Partitions: []int32{1}}, "1-8 1-9"},
		"a key":                     {admin.RecordQuery{From: admin.Position{Name: "earliest"}, Key: []byte("k0"), Partitions: []int32{0}}, "0-0 0-3 0-6 0-9"},
		"a key that does not exist": {admin.RecordQuery{From: admin.Position{Name: "earliest"}, Key: []byte("none")}, ""},
	} {
		if got, _ := read(test.query); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}

	// A reader who follows Next sees every record once, in the order of time.
	var all []string
	query := admin.RecordQuery{From: admin.Position{Name: "earliest"}, Max: 3}
	for {
		texts, found := read(query)
		all = append(all, texts)
		if found.Next == nil {
			break
		}
		query.Next = found.Next
	}
	if got, want := strings.Join(all, " "), "0-0 1-0 0-1 1-1 0-2 1-2 0-3 1-3 0-4 1-4 0-5 1-5 0-6 1-6 0-7 1-7 0-8 1-8 0-9 1-9"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	// So does one who goes back from the end.
	var back []string
	for query = (admin.RecordQuery{From: admin.Position{Name: "last"}, Max: 3}); ; {
		texts, found := read(query)
		back = append([]string{texts}, back...)
		if query.Next = found.Next; found.Next == nil {
			break
		}
	}
	if got, want := strings.Join(back, " "), strings.Join(all, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	_, found := read(admin.RecordQuery{From: admin.Position{Name: "last"}, Max: 1})
	if last := found.Records[0]; last.ValueSize != 19 || string(last.Value) != "vvvvv" || string(last.Key) != "k1" || last.Headers[0].Value[0] != 19 {
		t.Errorf("got %+v", last)
	}
}

// fetchCount counts the fetches of a client.
type fetchCount struct{ atomic.Int64 }

func (c *fetchCount) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		c.Add(1)
	}
}

// Round trips decide how long a search takes at a distance, and bytes under a quota.
func TestSearchFromTheNewestNeedsFewFetches(t *testing.T) {
	longtest.Slow(t)
	client, fetches := connect(t), &fetchCount{}
	counted, err := kgo.NewClient(append(client.Requests.Opts(), kgo.WithHooks(fetches), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	must.NoError(t, err)
	defer counted.Close()
	client = &admin.Client{Client: client.Client, Requests: counted}
	for name, sizes := range map[string][]int{
		"small": slices.Repeat([]int{10}, 100_000), "large": slices.Repeat([]int{20_000}, 500),
		"mixed": append(slices.Repeat([]int{400_000}, 30), slices.Repeat([]int{10}, 1000)...),
	} {
		must.NoError(t, admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: name}))
		var records []*kgo.Record
		for i, size := range sizes {
			records = append(records, &kgo.Record{Topic: name, Key: fmt.Append(nil, (len(sizes)-1-i)%(len(sizes)/10)), Value: make([]byte, size)})
		}
		must.NoError(t, counted.ProduceSync(t.Context(), records...).FirstErr())
		state, err := admin.ReadMetadata(t.Context(), client)
		must.NoError(t, err)
		search := func(from string, most int) (used int64) {
			query := admin.RecordQuery{Topic: state.Topic(name), From: admin.Position{Name: from}, Key: []byte("0"), Max: most}
			for matches := 0; ; {
				found, err := admin.ReadRecords(t.Context(), client, query)
				must.NoError(t, err)
				query.Next, query.Windows, matches = found.Next, found.Windows, matches+len(found.Records)
				if found.Next == nil || matches == most {
					if matches != min(most, 10) {
						t.Errorf("%s from %s: %d matches", name, from, matches)
					}
					return fetches.Swap(0)
				}
			}
		}
		if forwards, back, newest := search("earliest", 50), search("last", 50), search("last", 1); back > 3*forwards+2 || newest > 1 {
			t.Errorf("%s: %d fetches forwards, %d back, and %d for the newest record", name, forwards, back, newest)
		}
	}
}

package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
)

// Small batches with many headers are read a few at a time. One that is too large by itself is named.
func TestCrowdedBatches(t *testing.T) {
	client := connect(t)
	must.NoError(t, admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "t", Partitions: 6}))
	other, err := kgo.NewClient(append(client.Requests.Opts(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.SnappyCompression()), kgo.ProducerBatchMaxBytes(4<<20))...)
	must.NoError(t, err)
	defer other.Close()
	headers := make([]kgo.RecordHeader, 900_000)
	for partition := range int32(6) {
		must.NoError(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Headers: headers}).FirstErr())
	}
	must.NoError(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	state, err := admin.ReadMetadata(t.Context(), client)
	must.NoError(t, err)
	found, err := admin.ReadRecords(t.Context(), client, admin.RecordQuery{Topic: state.Topic("t"), Max: 10, Clip: 5})
	must.NoError(t, err)
	if len(found.Records) != 1 || !strings.Contains(fmt.Sprint(found), "too large") {
		t.Errorf("the console finds %+v", found)
	}
	other.AddConsumeTopics("t")
	for read := 0; read < 7; {
		fetches := other.PollFetches(t.Context())
		must.NoError(t, fetches.Err())
		if read += fetches.NumRecords(); fetches.NumRecords() > 5 {
			t.Errorf("a command decodes %d batches at once", fetches.NumRecords())
		}
	}
}

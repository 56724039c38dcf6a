package broker

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

func countUnknownTags(value reflect.Value) (count int) {
	switch value = reflect.Indirect(value); value.Kind() {
	case reflect.Slice:
		for i := range value.Len() {
			count += countUnknownTags(value.Index(i))
		}
	case reflect.Struct:
		if tags, is := value.Interface().(kmsg.Tags); is {
			return tags.Len()
		}
		for i := range value.NumField() {
			count += countUnknownTags(value.Field(i))
		}
	}
	return count
}

// withRecords returns a broker whose topic t has the offsets 0 to 3, each in a segment of its own.
func withRecords(t *testing.T) *testCluster {
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, map[string]*string{"segment.bytes": new("100")})
	producer := c.client()
	for range 4 {
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	}
	return c
}

func offsetsOfT(version int16, replica int32, timestamp int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{Version: version, ReplicaID: replica, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp, MaxNumOffsets: 3}},
	}}}
}

func TestPrivateTagsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	c := withRecords(t)
	tagsFor := func(request kmsg.Request) int {
		response, err := c.connect(c.seeds()[0], "").Do(t.Context(), request)
		must.NoError(t, err)
		return countUnknownTags(reflect.ValueOf(response))
	}
	earliest := offsetsOfT(7, 0, -2) // some clients leave the replica id at 0
	if tagsFor(earliest) != 0 {
		t.Error("a client gets the log's history")
	}
	earliest.UnknownTags.Set(cluster.LogTailTag, nil)
	if tagsFor(earliest) != 1 {
		t.Error("a caller that asks does not get it")
	}
	for _, test := range permissionTests("t") { // TestPermissions demands a row for each API
		test.request.SetVersion(test.version)
		if test.request.IsFlexible() && tagsFor(test.request) != 0 {
			t.Errorf("%s has private tags", kmsg.NameForKey(test.request.Key()))
		}
	}
}

// Most tags appear only in rare states, so this test reads the handlers.
func TestHandlersAddTagsInOnePlace(t *testing.T) {
	files, err := filepath.Glob("api/*.go")
	if len(files) == 0 {
		t.Fatal("no handlers", err)
	}
	direct := regexp.MustCompile(`(\S+)\.UnknownTags\.Set\(`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must.NoError(t, err)
		for _, found := range direct.FindAllStringSubmatch(string(text), -1) {
			if found[1] != "request" {
				t.Errorf("%s: use AddPrivate for %s", file, found[1])
			}
		}
	}
}

func TestListOffsets0NamesSegments(t *testing.T) {
	t.Parallel()
	c := withRecords(t)
	_, err := kadm.NewClient(c.client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
	must.NoError(t, err)
	written := time.Now().UnixMilli()
	c.until("that moment is past", func() bool { return time.Now().UnixMilli() > written })
	for timestamp, want := range map[int64]string{-2: "[1]", -1: "[4 3 2]", math.MaxInt64: "[4 3 2]", written: "[3 2 1]", 1: "[]"} {
		response, err := c.connect(c.seeds()[0], "").Do(t.Context(), offsetsOfT(0, -1, timestamp))
		must.NoError(t, err)
		if got := response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || fmt.Sprint(got.OldStyleOffsets) != want {
			t.Errorf("before %d: %+v, want %s", timestamp, got, want)
		}
	}
}

func TestSettingsOfAGroup(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"group.consumer.session.timeout.ms": "50000"})
	request := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"}}}
	response, err := request.RequestWith(t.Context(), c.client())
	must.NoError(t, err)
	got := ""
	for _, entry := range response.Resources[0].Configs {
		got += entry.Name + "=" + *entry.Value + " "
	}
	if got != "consumer.heartbeat.interval.ms=5000 consumer.session.timeout.ms=50000 " {
		t.Errorf("%s, error %d", got, response.Resources[0].ErrorCode)
	}
}

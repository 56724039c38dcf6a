package console

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/console/consoletest"
)

// fill writes records to a partition. The first has a time, and each other one is a minute later.
func (s *stage) fill(topic string, partition int32, count int, first time.Time) {
	s.t.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: partition, Value: []byte("v"), Timestamp: first.Add(time.Duration(i) * time.Minute)}
	}
	s.write(records...)
}

// hiddenFields returns the hidden fields of a page, as pairs of name and value.
func hiddenFields(page consoletest.Page) (fields []string) {
	for _, field := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(page.HTML, -1) {
		fields = append(fields, field[1], html.UnescapeString(field[2]))
	}
	return fields
}

func TestResetShowsWhatItDoesFirst(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	s.topic("orders", []int32{1}, []int32{1})
	noon := time.Date(2099, 1, 1, 12, 0, 0, 0, time.UTC)
	s.fill("orders", 0, 1500, noon)
	s.fill("orders", 1, 10, noon)
	s.commit("billing", "orders", 100)
	r := s.reader(Config{Changes: true})
	offsetsAre := func(want ...int64) {
		t.Helper()
		offsets, err := s.admin.FetchOffsets(t.Context(), "billing")
		must(t, err)
		var got []int64
		for _, offset := range offsets.Sorted() {
			got = append(got, offset.At)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the group's offsets are %v, want %v", got, want)
		}
	}

	form := r.Sees("/group?id=billing", "Reset offsets")
	if !regexp.MustCompile(`<select name="to"[^>]*><option value="">`).MatchString(form.HTML) {
		t.Error("the form chooses a place by itself")
	}
	for _, to := range []string{"", "latest", "earliest"} {
		r.Posts("/group", "id", "billing", "topic", "orders", "to", to, "at", "2020-01-01 18:30").Is(http.StatusBadRequest, "Choose")
	}
	const reset = "/group/reset?id=billing&topic=orders&"
	for query, want := range map[string]string{
		"to=time": "no time", "to=offset&at=1,45": "no offset", "to=offset&at=-1": "no offset", "to=shift": "no distance",
		"to=latest&partitions=2": "no partition 2", "to=latest&partitions=,": "no list", "to=latest&partitions=one": "no list",
	} {
		r.Sees(reset+query).Is(http.StatusBadRequest, want)
	}
	r.Sees("/group/reset?id=billing&topic=&to=latest").Is(http.StatusBadRequest, "Name the topic")
	r.Sees(reset+"to=latest", "never read 1,410 records", "100 1,500 skips 1,400", "– 10 skips 10")
	r.Sees(reset+"to=offset&at=1,451&partitions=0", "skips 1,351")
	r.Sees(reset+"to=shift&at=-30&partitions=0", "read 30 records again").Lacks("never")
	stale := r.Sees(reset+"to=time&at=1960-01-01", "read 100 records again").Lacks("never")
	preview := r.Sees(reset+"to=time&at=2099-01-01+12:40&partitions=0", "100 40 repeats 60")
	offsetsAre(100)

	r.Posts("/group", hiddenFields(preview)...).Is(http.StatusOK, "The offsets are reset.")
	offsetsAre(40)
	r.Posts("/group", hiddenFields(stale)...).Is(http.StatusConflict, "has changed since the preview")
	preview = r.Sees(reset+"to=latest&partitions=1", "skips 10")
	s.fill("orders", 1, 5, noon) // the preview has not counted these, so they are not skipped
	r.Posts("/group", hiddenFields(preview)...).Is(http.StatusOK, "The offsets are reset.")
	offsetsAre(40, 10)
}

func TestAHarmlessPreviewCanGoStale(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, map[string]string{"log.cleanup.policy": "compact", "log.retention.ms": "-1"})
	s.topic("orders", []int32{1})
	r := s.reader(Config{Changes: true})
	const change = "/topics/orders/settings?setting="
	stale := hiddenFields(r.Sees(change+"retention.ms&value=1", "Then 1").Lacks("danger"))
	r.Posts("/topics/orders/settings", "setting", "cleanup.policy", "value", "compact,delete")
	r.Sees(change+"retention.ms&value=1", "may delete")
	r.Posts("/topics/orders/settings", stale...).Is(http.StatusConflict, "has one now")
}

func TestChangesOfTopicsShowWhatTheyDestroy(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s := newStage(t, 1, map[string]string{"log.retention.hours": "2", "log.initial.task.delay.ms": "86400000"})
	s.topic("orders", []int32{1})
	r := s.reader(Config{Changes: true})
	r.Posts("/topics/orders/settings", "setting", "retention.ms", "value", "-1")
	r.Sees("/topics/orders", "retention.ms -1")
	s.fill("orders", 0, 7, time.Now().Add(-48*time.Hour))
	s.fill("orders", 0, 3, time.Now())
	s.commit("billing", "orders", 4)

	r.Sees("/topics/__consumer_offsets/delete", "the state of all groups")

	const change = "/topics/orders/settings?setting="
	r.Sees(change+"retention.ms&value=86400000", "may delete 7 of 10 records")
	r.Sees(change+"retention.ms&value=", "may delete 7 of 10 records", "Then 7200000 the default")
	r.Sees(change+"retention.ms&value=9223372036854775807", "Now -1").Lacks("may delete")
	r.Sees(change+"retention.bytes&value=1024", "larger than 1024 bytes")
	r.Sees(change+"cleanup.policy&value=compact", "the newest of each key")
	r.Sees(change+"unclean.leader.election.enable&value=true", "are then lost")
	r.Sees(change+"retention&value=1").Is(http.StatusBadRequest, "no setting")
	r.Sees(change+"retention.ms&value=long").Is(http.StatusBadRequest, "retention.ms")
	setting := hiddenFields(r.Sees(change+"segment.ms&value=86400123", "Then 86400123").Lacks("danger"))
	r.Posts("/topics/orders/settings", setting...)
	r.Sees("/topics/orders", "segment.ms 86400123")

	preview := r.Sees("/topics/orders/delete", "This deletes 10 records in 1 partition", "billing 6")
	confirmed := append(hiddenFields(preview), "name", "orders")
	r.Posts("/topics/orders/delete", confirmed...).Is(http.StatusOK, "The topic is deleted.")
	for r.Posts("/topics", "name", "orders").Status != http.StatusOK { // the name is in use until the deletion is complete
		time.Sleep(retryBackoff)
	}
	r.Posts("/topics/orders/settings", setting...).Is(http.StatusConflict, "created again")
	r.Posts("/topics/orders/delete", confirmed...).Is(http.StatusConflict, "created again")
	r.Posts("/topics", "name", "none", "partitions", "0").Is(http.StatusBadRequest, "no number")
}

func TestPagesSayWhatIsNotKnown(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s := newStage(t, 2, map[string]string{"offsets.topic.replication.factor": "1"})
	s.topic("orders", []int32{1, 2})
	s.topic("split", []int32{1}, []int32{2})
	s.commit("billing", "orders", 0)
	r := s.reader(Config{Changes: true})
	r.Sees("/groups", "billing")
	provoke := func(fault understudy.Fault) {
		_, err := s.Provoke(t.Context(), fault)
		must(t, err)
	}
	provoke(understudy.Fault{Kind: understudy.Refuse, Request: "CreateTopics", Error: "REQUEST_TIMED_OUT"})
	r.Posts("/topics", "name", "late").Is(http.StatusServiceUnavailable, "not known whether the change was made").Lacks("Not done")
	r.Posts("/topics/orders/settings", "setting", "retention.mss").Is(http.StatusBadRequest, "no setting")
	r.Posts("/group", "topic", "orders", "to", "latest").Is(http.StatusBadRequest, "Name the group")
	provoke(understudy.Fault{Kind: understudy.Kill, Group: "billing"})
	r.Sees("/", "no leader")
	r.Sees("/groups", "some groups may be missing")
	r.Sees("/topics/split/delete", "deletes at least 0 records")
	r.Sees("/topics/split/records", "No record was found in what could be read")
}

package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/console/consoletest"
	"understudy/internal/tools/doctor"
)

func TestPages(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, map[string]string{"num.partitions": "7"})
	s.topic("plays", []int32{1}, []int32{1})
	noon := time.Date(2099, 1, 1, 12, 0, 0, 0, time.UTC)
	s.write(
		&kgo.Record{Topic: "plays", Timestamp: noon, Key: []byte("hamlet"), Value: []byte(`{"acts":5}`), Headers: []kgo.RecordHeader{{Key: "by", Value: []byte("will")}}},
		&kgo.Record{Topic: "plays", Timestamp: noon.Add(time.Hour), Key: []byte("lear"), Value: []byte{0, 1, 0xfe}},
		&kgo.Record{Topic: "plays", Timestamp: noon.Add(2 * time.Hour), Key: []byte("faust"), Partition: 1},
	)
	s.commit("critics", "plays", 1)
	r := s.reader(Config{})

	r.Sees("/", "All 3 partitions have a leader, and all replicas are in sync.", "plays 2 partitions", "critics ≥ 1", "standalone")
	r.Sees("/topics?sort=size", "plays 2 1").Lacks("__consumer_offsets")
	r.Sees("/topics?internal=1", "__consumer_offsets").Lacks("plays")
	r.Sees("/topics?q=opera", "No topic has")
	r.Sees("/topics/plays", "3 records", "0 broker 1 leader 0 2 2", "critics ≥ 1")
	r.Sees("/groups", "critics Empty ≥ 1")
	r.Sees("/group?id=critics", "at least 1 record behind", "plays-0 0 1 2 1", "plays-1")
	r.Sees("/brokers/1", "num.partitions 7 server.properties")
	r.Sees("/znodes/brokers/ids", "ids 1 below 1 ephemeral", "topics 2 below")
	r.Sees("/znodes/controller", `"brokerid": 1`, "ephemeralOwner 0x")

	r.Sees("/page.css", "prefers-color-scheme")
	r.Sees("/page.js", "refresh")

	const records = "/topics/plays/records?"
	r.Sees(records, `"acts": 5`, "Header by will", "00 01 fe", "faust")
	r.Sees(records+"count=1", "faust").Lacks("hamlet", "lear")
	r.Sees(records+"key=lear", "00 01 fe").Lacks("hamlet", "faust")
	r.Sees(records+"from=time&at=2099-01-01+13:30", "faust").Lacks("hamlet", "lear")
	r.Sees(records+"from=offset&at=1&partition=0&single=1", "lear").Lacks("hamlet", "faust")
	for query, want := range map[string]string{
		"count=501": "1 to 500", "partition=2": "no partition 2", "from=offset&at=-1": "no offset", "from=time&at=noon": "no time",
		"from=x": "no place", "next=x": "not complete", "single=1": "partition and offset",
	} {
		r.Sees(records+query).Is(http.StatusBadRequest, want)
	}
	for _, path := range []string{"/topics/operas", "/group?id=fans", "/brokers/2", "/znodes/nothing"} {
		r.Sees(path).Is(http.StatusNotFound, "There is no")
	}

	// Producers choose the times, so a later record can be older. The next page continues nevertheless.
	s.write(&kgo.Record{Topic: "plays", Timestamp: noon.Add(-time.Hour), Key: []byte("medea"), Partition: 1})
	r.Sees(records+"from=earliest&count=2", "hamlet", "lear", "Next").Lacks("medea")
	r.Sees(records+"from=earliest&count=2&next=1-0", "faust", "medea").Lacks("Next")
}

func TestTextsOfClientsStayText(t *testing.T) {
	t.Parallel()
	const hostile = `"'><img src=x onerror=alert(1)>{{.}}&a=%2F#`
	s := newStage(t, 1, nil)
	s.topic("plays", []int32{1})
	s.write(&kgo.Record{Topic: "plays", Key: []byte(hostile), Value: []byte(hostile + "\u202e"), Headers: []kgo.RecordHeader{{Key: hostile, Value: []byte(hostile)}}})
	s.commit(hostile, "plays", 0)
	r, escaped := s.reader(Config{Changes: true}), url.QueryEscape(hostile)
	link := regexp.MustCompile(`href="(/group\?[^"]*)"`).FindStringSubmatch(r.Sees("/groups", hostile).HTML)[1]
	r.Sees(html.UnescapeString(link), hostile, "1 record behind").Lacks("<img")
	for _, path := range []string{"/", "/groups", "/topics/plays", "/topics/plays/records?key=" + escaped, "/topics?q=" + escaped, znodeURL("/" + hostile)} {
		r.Sees(path, hostile).Lacks("<img", "\u202e")
	}
	r.Sees("/login?next=" + escaped).Lacks("<img")
	r.Sees("/?done=" + escaped).Lacks(`class="notice"`)
}

func TestDeepJSONIsNotLaidOut(t *testing.T) {
	deep := strings.Repeat("[", 2000) + strings.Repeat("]", 2000)
	for data, want := range map[string]string{deep: "text", `["\"` + deep + `"]`: "JSON"} {
		if got := newContent([]byte(data), len(data)); got.Kind != want || len(got.Text) > 2*len(data) {
			t.Errorf("%.10s: %s of %d bytes", data, got.Kind, len(got.Text))
		}
	}
}

func TestChanges(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	r := s.reader(Config{Changes: true})
	r.Posts("/topics", "name", "plays", "partitions", "1").Is(http.StatusOK, "The topic is created.")
	r.Posts("/topics", "name", "plays").Is(http.StatusBadRequest, "exists")
	r.Posts("/topics", "name", "operas", "partitions", "many").Is(http.StatusBadRequest, "no number")
	r.Posts("/topics/plays/settings", "setting", "retention.ms", "value", "86400123")
	r.Sees("/topics/plays", "retention.ms 86400123 set for the topic")
	r.Posts("/topics/plays/settings", "setting", "retention.ms", "value", "long").Is(http.StatusBadRequest, "retention.ms")
	r.Posts("/topics/plays/records", "key", "hamlet", "value", "to be\r\nor not").Is(http.StatusOK, "hamlet to be or not").Lacks("\r")
	r.Posts("/topics/plays/records", "value", "exit", "partition", "0", "headers", "act=III\r\n\r\nby=a bear\r\n")
	r.Sees("/topics/plays/records?partition=0&text=exit", "Header act", "III", "Header by", "a bear")
	r.Posts("/topics/plays/records", "partition", "99").Is(http.StatusBadRequest, "no partition 99")
	r.Posts("/topics/plays/records", "headers", "act:III").Is(http.StatusBadRequest, "NAME=VALUE")
	s.commit("critics", "plays", 1)
	r.Posts("/group", "id", "critics", "topic", "plays", "to", "earliest").Is(http.StatusOK, "2 records behind")
	r.Posts("/group", "id", "critics", "topic", "plays", "plan", "0:0:1", "topicId", "earlier").Is(http.StatusConflict, "created again")
	r.Posts("/topics/plays/delete", "name", "operas").Is(http.StatusBadRequest, "write its name")

	shows := s.reader(Config{})
	shows.Sees("/topics/plays", "Partitions").Lacks(`method="post"`)
	foreign := consoletest.NewReader(t, r.URL, nil)
	foreign.Header.Set("Origin", "https://other.example")
	for _, path := range []string{"/topics", "/topics/plays/delete", "/topics/plays/settings", "/topics/plays/records", "/topics/plays/elect", "/group"} {
		shows.Posts(path, "name", "plays").Is(http.StatusForbidden, "--changes")
		foreign.Posts(path, "name", "plays").Is(http.StatusForbidden, "cross-origin")
	}
	if policy := r.Sees("/").Header.Get("Content-Security-Policy"); !strings.Contains(policy, "frame-ancestors 'none'") {
		t.Errorf("other sites can frame the page: %s", policy)
	}

	r.Posts("/topics/plays/delete", "name", "plays").Is(http.StatusOK, "The topic is deleted.")
	r.Sees("/topics/plays", "There is no topic plays")
}

// The pages say what is wrong, what is lost and what to do, however bad it gets.
func TestABadNight(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	s := newStage(t, 3, nil)
	s.topic("plays", []int32{2, 3}, []int32{1, 2})
	s.write(&kgo.Record{Topic: "plays"}, &kgo.Record{Topic: "plays", Partition: 1, Value: []byte("hamlet")})
	s.commit("critics", "plays", 0)
	r := s.reader(Config{Changes: true})
	r.Sees("/", "all replicas are in sync")

	for _, kind := range []understudy.FaultKind{understudy.Pause, understudy.ExpireSession} {
		_, err := s.Provoke(t.Context(), understudy.Fault{Kind: kind, Broker: 2})
		must(t, err)
	}
	r.Sees("/", "Broker 2 is down since ", "Nothing written with acks=all is lost; 3 partitions are under-replicated.", doctor.DownRemedy, "broker 3 took over")
	r.Sees("/brokers", s.Kafka()[1]+" not running")
	must(t, s.Heal(t.Context()))
	r.Sees("/", "all replicas are in sync")
	r.Posts("/topics/plays/elect").Is(http.StatusOK, "preferred replicas lead")
	r.Sees("/topics/plays", "0 broker 2 leader broker 3 in sync")

	must(t, s.KillBroker(3))
	r.Sees("/groups", "Broker 3 is down since ", "2 partitions are under-replicated.")
	must(t, s.KillBroker(2))
	r.Sees("/", "Brokers 2, 3 are down since ", "1 partition has no leader.", "Start one that has the latest records: broker 2.").Lacks("Nothing written with acks=all is lost")
	r.Sees("/topics/plays/records", "hamlet", "cannot be read: plays-0")
	r.Sees("/group?id=critics", "at least 0 records behind")

	must(t, s.StartBroker(t.Context(), 3))
	r.Sees("/", "Broker 2 is down")
	_, err := s.admin.ElectLeaders(t.Context(), kadm.ElectLiveReplica, kadm.TopicsSet{"plays": {0: {}}})
	must(t, err)
	r.Sees("/", "Acknowledged records may be lost;", "may have lost acknowledged records of plays-0")

	must(t, s.KillBroker(3), s.KillBroker(1))
	r.Sees("/", "No broker runs", "Start brokers 1, 2, 3.")
	r.Sees("/topics/plays", "2 without a leader")
	must(t, s.StartBroker(t.Context(), 1))
	r.Sees("/", "Brokers 2, 3 are down")
}

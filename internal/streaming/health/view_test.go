package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestJudge(t *testing.T) {
	for _, test := range []struct {
		name    string
		brokers string // a letter for each, from broker 1 on: ours or Apache's
		reports string // witness and broker; "!" in place of the witness is the broker's confirmation
		want    []cluster.BrokerID
	}{
		{"both witnesses agree", "ooo", "13 23", []cluster.BrokerID{3}},
		{"one witness is not enough", "ooo", "13", nil},
		{"nor is it among two brokers", "oo", "12", nil},
		{"nor next to Apache's brokers", "oaa", "12 13", nil},
		{"Apache's broker is judged, too", "ooa", "13 23", []cluster.BrokerID{3}},
		{"a broker that is cut off deposes no other", "ooo", "31 32 13 23", []cluster.BrokerID{3}},
		{"one broken link", "ooo", "12 21", nil},
		{"every link is broken", "ooo", "12 13 21 23 31 32", nil},
		{"two halves", "oooo", "13 14 23 24 31 32 41 42", nil},
		{"two of five are cut off together", "ooooo", "14 15 24 25 34 35 41 42 43 51 52 53", []cluster.BrokerID{4, 5}},
		{"three of four witnesses in a large cluster", "ooooooooo", "19 29 39", []cluster.BrokerID{9}},
		{"a witness that has left", "ooo", "13 43", nil},
		{"the broker confirms its last witness", "oo", "12 !2", []cluster.BrokerID{2}},
		{"the other witness has just restarted", "ooo", "13 !3", []cluster.BrokerID{3}},
		{"a confirmation alone", "oo", "!2", nil},
		{"nor without any witness", "oa", "!1", nil},
		{"both confirm", "oo", "12 21 !1 !2", nil},
		{"a witness dies next to a closed port", "ooo", "13 23 !3 12 32", []cluster.BrokerID{3}},
		{"a disk hangs", "oo", "22", []cluster.BrokerID{2}},
		{"the only broker's disk hangs", "o", "11", nil},
		{"a shared disk hangs", "ooo", "11 22 33", nil},
		{"a slow disk does not bring back a silent broker", "ooo", "13 23 11", []cluster.BrokerID{3}},
	} {
		var brokers []cluster.Broker
		for i, kind := range test.brokers {
			brokers = append(brokers, cluster.Broker{ID: cluster.BrokerID(i + 1), Epoch: cluster.BrokerEpoch(i + 101), Ours: kind == 'o'})
		}
		var reports []journal.Silence
		for pair := range strings.FieldsSeq(test.reports) {
			broker := cluster.BrokerID(pair[1] - '0')
			report := journal.Confirmation(broker, cluster.BrokerEpoch(broker+100))
			if pair[0] != '!' {
				report.Witness, report.Follower = cluster.BrokerID(pair[0]-'0'), false
			}
			reports = append(reports, report)
		}
		var got []cluster.BrokerID
		for _, found := range verdictOn(brokers, reports) {
			if got = append(got, found.Broker); found.KeepsLeaders != (test.brokers[found.Broker-1] == 'a') {
				t.Errorf("%s: broker %d keeps its leaders: %v", test.name, found.Broker, found.KeepsLeaders)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
		for i := range brokers {
			brokers[i].Epoch += 100
		}
		if verdict := verdictOn(brokers, reports); len(verdict) > 0 {
			t.Errorf("%s: %v, from reports of earlier registrations", test.name, verdict)
		}
	}
}

func TestJudgeFullDisks(t *testing.T) {
	brokers := []cluster.Broker{{ID: 1, Epoch: 101, Ours: true}, {ID: 2, Epoch: 102, Ours: true}, {ID: 3, Epoch: 103, Ours: true}}
	disk := func(id cluster.BrokerID, full bool) journal.Silence {
		return journal.Silence{Witness: id, Broker: id, BrokerEpoch: cluster.BrokerEpoch(id + 100), Directory: "/data", Full: map[bool]cluster.Replicas{true: "t 0"}[full]}
	}
	if verdict := verdictOn(brokers, []journal.Silence{disk(2, true)}); verdict.Full(102) != "t 0" || verdict.Of(102) != nil || verdict[0].Cause() != journal.DiskFull {
		t.Errorf("one is full: %v", verdict)
	}
	if verdict := verdictOn(brokers, []journal.Silence{disk(1, true), disk(2, true)}); len(verdict) != 2 {
		t.Errorf("most are full: %v", verdict)
	}
	if verdict := verdictOn(brokers, []journal.Silence{disk(1, false), disk(2, true)}); verdict.Of(102) != nil || verdict.Of(101) == nil {
		t.Errorf("a full disk brings back one that hangs: %v", verdict)
	}
}

func TestSilenceBeginsWithTheReportThatCompletesTheMajority(t *testing.T) {
	var brokers []cluster.Broker
	var reports []journal.Silence
	for i, second := range []int64{52, 54, 49, 53} {
		id := cluster.BrokerID(i + 1)
		brokers = append(brokers, cluster.Broker{ID: id, Epoch: cluster.BrokerEpoch(id), Ours: true})
		reports = append(reports, journal.Silence{Witness: id, Broker: 5, BrokerEpoch: 5, Since: time.Unix(second, 0)})
	}
	verdict := verdictOn(append(brokers, cluster.Broker{ID: 5, Epoch: 5, Ours: true}), reports)
	if len(verdict) != 1 || verdict[0].Since.Unix() != 53 {
		t.Errorf("verdict %v", verdict)
	}
}

func TestReportsOfFollowersAreNoVotes(t *testing.T) {
	brokers := []cluster.Broker{{ID: 1, Epoch: 1, Ours: true}, {ID: 2, Epoch: 2, Ours: true}, {ID: 3, Epoch: 3, Ours: true}}
	view := Judge(brokers, []journal.Silence{{Witness: 2, Broker: 1, BrokerEpoch: 1}, {Witness: 3, Broker: 1, BrokerEpoch: 1, Follower: true}})
	if len(view.Verdict) != 0 || view.Links.Len() != 2 {
		t.Errorf("%+v", view.Summary)
	}
}

func verdictOn(brokers []cluster.Broker, reports []journal.Silence) journal.Verdict {
	return Judge(brokers, reports).Verdict
}

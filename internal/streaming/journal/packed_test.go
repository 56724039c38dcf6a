package journal

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// deadZone returns the elections after the death of every third one of 198 brokers, and the cluster after them.
func deadZone(partitions int) (elections []Election, o *Overview) {
	random := rand.New(rand.NewPCG(1, 2))
	inZone := func(zone int) cluster.BrokerID { return cluster.BrokerID(3*random.IntN(66) + zone) }
	o = &Overview{At: start.Add(time.Second), Began: start.Add(-time.Hour), Controller: 1}
	for id := range cluster.BrokerID(198) {
		if id%3 != 0 {
			o.Brokers = append(o.Brokers, cluster.Broker{ID: id, Ours: true})
		}
	}
	for i := range partitions {
		from, to, third := inZone(0), inZone(1), inZone(2)
		e := election(fmt.Sprintf("topic-%05d", i/3), int32(i%3), from, to, Silent, InSync, time.Second)
		e.Replicas = append(e.Replicas, Replica{third, Ready})
		elections = append(elections, e)
		o.States = append(o.States, State{
			Partition: e.Partition, Replicas: []cluster.BrokerID{from, to, third},
			PartitionState: cluster.PartitionState{Leader: to, ISR: []cluster.BrokerID{to, third}},
		})
	}
	return elections, o
}

func TestALargeWaveKeepsItsAnswers(t *testing.T) {
	const partitions = 4000
	elections, o := deadZone(partitions)
	elections[partitions-1].From = 999 // its only election is in the last record
	elections[0].From = 998
	whole := wave(0, 0, elections...)
	var j Journal
	for i, part := range whole.Split() {
		part.Sequence = int64(i + 1)
		data := part.Encode()
		must.NoError(t, j.Add(data, int64(100+i)))
		var old Wave // 0.1.0 reads these fields
		must.NoError(t, json.Unmarshal(data, &old))
		if len(data) > WaveBytesMax || old.Version != 1 || len(old.Changes) == 0 || old.Omitted == 0 {
			t.Errorf("a record has %d bytes; 0.1.0 reads %d changes, and misses %d partitions", len(data), len(old.Changes), old.Omitted)
		}
	}
	if len(j.Waves) < 2 || len(j.Waves) > partitions/1000 {
		t.Errorf("%d records", len(j.Waves))
	}
	o.Waves = j.Waves
	text := o.ExplainLast()
	for _, want := range []string{"998", "999", "4000 partitions needed a new leader", "No election has lost a record"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from\n%s", want, text)
		}
	}
	for i := 0; i < partitions; i += 97 {
		if events := o.Events(o.States[i : i+1]); len(events) != 1 || events[0].Change.key() != elections[i].key() {
			t.Fatalf("%v has the elections %+v", elections[i].Partition, events)
		}
	}
}

func TestAnExcerptCountsEachOutcome(t *testing.T) {
	var elections []Election
	for i := range 3000 {
		elections = append(elections, election(fmt.Sprint("a-long-name-", i), 0, 1, cluster.BrokerID(2+i%5), Died, InSync, 0))
	}
	whole := wave(1, 0, elections...)
	var record waveRecord
	must.NoError(t, json.Unmarshal(whole.Encode(), &record))
	if record.Packed == nil || record.Omitted != 0 || len(record.Changes) != 5 || record.Changes[4].Count != 600 {
		t.Errorf("0.1.0 reads %+v", record.Wave)
	}
}

// Do not change the sample: clusters have stored this format.
func TestStoredPackedWaveOpens(t *testing.T) {
	const sample = `{"version":1,"seq":3,"at":"2026-01-02T03:04:05Z","controller":2,"controller_epoch":4,"changes":null,"omitted":2,` +
		`"packed":"eJwdyssKgCAQRuF3+dcK2XJeJVqIGgzUTHhZhPjuWctz+LaOI+sFcgZVQatB8K0kECKnCIPczq9YbHkkzBG0Sf3l7XPlyioF1OGnWqzDGPsLeX8adA=="}`
	read, err := DecodeWave([]byte(sample), 0)
	if err != nil || read.Omitted != 0 || len(read.Changes) != 1 || read.Changes[0].To != 2 || !read.Changes[0].Partitions["a"].Contains(1) {
		t.Errorf("%+v, %v", read, err)
	}
}

// Do not change the sample: clusters have stored this format.
func TestStoredRuleOfAnInquiryOpens(t *testing.T) {
	const sample = `{"version":1,"seq":3,"changes":[{"from":-1,"to":2,"rule":"unclean","inquiry":"requested","partitions":{"a":"0"}}]}`
	read, err := DecodeWave([]byte(sample), 0)
	if err != nil || len(read.Changes) != 1 || !strings.HasPrefix(read.Changes[0].inquiryRule(), "rule requested: an operator") {
		t.Errorf("%+v, %v", read, err)
	}
}

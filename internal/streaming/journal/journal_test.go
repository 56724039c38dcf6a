package journal

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

var start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func tp(topic string, number int32) cluster.TopicPartition {
	return cluster.TopicPartition{Topic: topic, Partition: number}
}

func election(topic string, number int32, from, to cluster.BrokerID, cause Cause, rule Rule, gap time.Duration) Election {
	return Election{Partition: tp(topic, number), Gap: gap, Decision: Decision{From: from, To: to, Cause: cause, Rule: rule, Replicas: []Replica{
		{from, Gone}, {to, Ready},
	}}}
}

func wave(sequence int64, after time.Duration, elections ...Election) Wave {
	return Wave{Version: version, Sequence: sequence, At: start.Add(after), Controller: 1, ControllerEpoch: 4, Changes: Group(elections), Zxid: 100 * sequence}
}

func TestWaveIsReadAsWritten(t *testing.T) {
	written := wave(7, 0,
		election("a", 0, 1, 2, Died, InSync, 1200*time.Microsecond), election("a", 2, 1, 2, Died, InSync, 0),
		election("a", 1, 1, 2, Died, InSync, 0), election("b", 5, 1, -1, Lost, NoRule, 0))
	read, err := DecodeWave(written.Encode(), written.Zxid)
	if err != nil || !reflect.DeepEqual(read, written) {
		t.Errorf("written %+v\nread    %+v, %v", written, read, err)
	}
	if first := read.Changes[0]; first.GapMs != 2 || first.Count != 3 || !reflect.DeepEqual(first.Partitions["a"], Spans{{0, 2}}) {
		t.Errorf("change %+v", first)
	}
}

// TestWavesAreBounded checks that the record of a broker's death has a bounded size and counts all
// partitions, whatever the broker led.
func TestWavesAreBounded(t *testing.T) {
	longtest.Slow(t)
	const partitions = 10_000
	for _, test := range []struct {
		name  string
		topic func(i int) string
		to    func(i int) cluster.BrokerID
		whole bool
	}{
		{"one topic", func(int) string { return "events" }, func(i int) cluster.BrokerID { return cluster.BrokerID(2 + i/5000) }, true},
		{"long names", func(i int) string { return fmt.Sprint(strings.Repeat("x", 240), i) }, func(int) cluster.BrokerID { return 2 }, false},
		{"each its own leader", func(int) string { return "events" }, func(i int) cluster.BrokerID { return cluster.BrokerID(2 + i) }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			var elections []Election
			for i := range partitions {
				elections = append(elections, election(test.topic(i), int32(i), 1, test.to(i), Died, InSync, 0))
			}
			whole := wave(1, 0, elections...)
			data := whole.Encode()
			if len(data) > WaveBytesMax {
				t.Errorf("%d bytes", len(data))
			}
			read, err := DecodeWave(data, 0)
			must.NoError(t, err)
			count, named := read.Omitted, 0
			for _, change := range read.Changes {
				count += change.Count
				for _, spans := range change.Partitions {
					for _, span := range spans {
						named += int(span.Last-span.First) + 1
					}
				}
			}
			if count != partitions || named == 0 || test.whole != (named == partitions) {
				t.Errorf("%d partitions, %d with their names", count, named)
			}
		})
	}
}

func FuzzDecodeWave(f *testing.F) {
	seed := wave(1, 0, election("a", 3, 1, 2, Died, InSync, time.Second), election("b", 9, 1, -1, Lost, NoRule, 0))
	f.Add(seed.Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		read, err := DecodeWave(data, 0)
		if err != nil {
			return
		}
		again, err := DecodeWave(read.Encode(), 0)
		if err != nil || len(again.Changes) > len(read.Changes) {
			t.Errorf("%+v is written as %+v, %v", read, again, err)
		}
	})
}

// TestMissedElections compares the leaders in the journal with the current leaders.
func TestMissedElections(t *testing.T) {
	j := &Journal{Leaders: *LeadersOf(1, []Leadership{{tp("a", 0), 1}, {tp("a", 1), 1}, {tp("a", 2), 1}, {tp("b", 0), 1}})}
	j.Leaders.Zxid = 150
	for _, w := range []Wave{wave(3, 0, election("a", 2, 2, 3, Died, InSync, 0)), wave(2, 0, election("a", 2, 1, 2, Died, InSync, 0)),
		wave(1, 0, election("a", 0, 3, 2, Died, InSync, 0))} { // j.Leaders includes this one
		must.NoError(t, j.Add(w.Encode(), w.Zxid))
	}
	state := func(topic string, number int32, leader cluster.BrokerID, epoch cluster.ControllerEpoch, created int64) State {
		return State{Partition: tp(topic, number), Created: created, ChangedAt: start.Add(time.Duration(epoch) * time.Second),
			PartitionState: cluster.PartitionState{Leader: leader, ControllerEpoch: epoch}}
	}
	missed := j.Missed([]State{
		state("a", 0, 1, 5, 0),   // as recorded
		state("a", 1, 2, 5, 0),   // missed
		state("a", 2, 3, 5, 0),   // as the last wave says
		state("b", 0, 3, 4, 160), // recreated since then
		state("c", 0, 3, 4, 0),   // not in the journal
	})
	if len(missed) != 1 || missed[0].ControllerEpoch != 5 || !missed[0].At.Equal(start.Add(5*time.Second)) || len(missed[0].Changes) != 1 {
		t.Fatalf("missed %+v", missed)
	}
	if c := missed[0].Changes[0]; c.From != 1 || c.To != 2 || c.Cause != Unrecorded || !c.Partitions["a"].Contains(1) || c.Count != 1 {
		t.Errorf("change %+v", c)
	}
}

func three(at time.Duration, waves ...Wave) *Overview {
	o := &Overview{At: start.Add(at), Controller: 1, Brokers: []cluster.Broker{{ID: 1, Ours: true}, {ID: 2, Ours: true}, {ID: 3, Ours: true}}, Waves: waves}
	for number := range int32(2) {
		o.States = append(o.States, State{
			Partition: tp("a", number), Replicas: []cluster.BrokerID{1, 2, 3}, Created: 50, CreatedAt: start,
			PartitionState: cluster.PartitionState{Leader: 2, ISR: []cluster.BrokerID{2, 3, 1}},
		})
	}
	return o
}

func TestExplainPartition(t *testing.T) {
	earlier := wave(0, -time.Hour, election("a", 0, 9, 1, Died, InSync, 0)) // of an earlier topic "a"
	earlier.Zxid = 40
	o := three(time.Hour, earlier,
		wave(1, time.Minute, election("a", 0, 1, 3, Died, InSync, 48*time.Millisecond), election("a", 1, 1, 3, Died, InSync, 0)),
		wave(2, 2*time.Minute, election("a", 0, 3, -1, Lost, NoRule, 0)),
		wave(3, 3*time.Minute, election("a", 0, -1, 2, Leaderless, Unclean, time.Minute)))
	want := `a-0 is led by broker 2; in sync: 2, 3, 1 of 1, 2, 3

2026-01-02 03:04:05.000  the partition is created; its first known leader is broker 1
2026-01-02 03:05:05.000  broker 1 died; broker 3 took over after 48 ms
                         broker 3 was the first replica that was alive and in sync
                         replicas: 1 (not running), 3 (in sync)
                         broker 3 led for 60 s
2026-01-02 03:06:05.000  broker 3 was lost; no replica could take over
                         replicas: 3 (not running), -1 (in sync)
                         no leader for 60 s
2026-01-02 03:07:05.000  there was no leader; broker 2 took over after 60 s
                         broker 2 was not in sync, but no replica in sync was alive: ACKNOWLEDGED RECORDS MAY BE LOST
                         replicas: -1 (not running), 2 (in sync)
                         broker 2 led for 57 minutes, until now
`
	if got := o.Explain(o.States[:1], time.Time{}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := o.Explain(o.States[:1], start.Add(150*time.Second)); strings.Contains(got, "broker 1 died") || !strings.Contains(got, "broker 2 took over") {
		t.Errorf("since the last election:\n%s", got)
	}
	if got := o.Explain(o.States, time.Time{}); !strings.Contains(got, "partitions 0-1: broker 1 died; broker 3 took over after 48 ms") {
		t.Errorf("the topic:\n%s", got)
	}
}

func TestExplainLast(t *testing.T) {
	const proven = "No election has lost a record written with acks=all; with acks=1, the last ones may be lost. "
	died := wave(1, 0, election("a", 0, 1, 2, Died, InSync, 48*time.Millisecond), election("a", 1, 1, 3, Died, InSync, 0),
		election("__consumer_offsets", 0, 1, 2, Died, InSync, 0))
	for _, test := range []struct {
		name   string
		waves  []Wave
		change func(o *Overview)
		want   []string
	}{
		{"nothing", nil, nil, []string{
			"No partition has lost its leader, as far as the journal goes back.",
			"No election has lost a record written with acks=all. Nothing to do: all replicas are in sync.",
		}},
		{"brokers cannot connect", nil, func(o *Overview) {
			o.Unreachable = []Unreachable{{From: 2, To: 1, FromAddress: "b:9092", ToAddress: "localhost:9092", Since: start}}
		}, []string{"", "", "Broker 2 (b:9092) cannot connect to broker 1 (localhost:9092), although both run, since 2026-01-02 03:04:05 UTC. " +
			"Check advertised.listeners of both, the firewalls between them, and their limits of open files."}},
		{"replicas cannot catch up", nil, func(o *Overview) {
			o.Evidence.BrokenLink, o.States[0].ISR = true, []cluster.BrokerID{o.States[0].Leader}
		}, []string{"", "No election has lost a record written with acks=all. Repair the connections between the brokers: 1 partition is under-replicated."}},
		{"a broker dies and returns", []Wave{died, wave(2, time.Second, election("a", 0, 2, 1, Preferred, InSync, 0))}, nil, []string{
			"Broker 1 died at 2026-01-02 03:04:05 UTC, 60 s ago.",
			"3 partitions needed a new leader: a-0, a-1 and __consumer_offsets-0.",
			"Taken over by broker 2 (2) and broker 3 (1): the first replica of each that was alive and in sync.",
			"Producers had no leader for 48 ms.",
			proven + "Nothing to do: all replicas are in sync.",
		}},
		{"a silent broker loses its session", []Wave{
			wave(1, 0, election("a", 0, 1, 2, Silent, InSync, 0)), wave(2, 6*time.Second, election("a", 1, 1, -1, Lost, NoRule, 0)),
		}, nil, []string{"Broker 1 stopped answering at 2026-01-02 03:04:05 UTC, 60 s ago.", "", "", "", ""}},
		{"a planned restart", []Wave{wave(1, 0, handover(1, 2))}, nil, []string{"", "", "", "",
			"No election has lost a record written with acks=all, and this handover none with acks=1. Nothing to do: all replicas are in sync."}},
		{"one partition did not drain", []Wave{wave(1, 0, handover(1, 2), election("a", 1, 1, 2, Stopped, InSync, 0))}, nil,
			[]string{"", "", "", "", proven + "Nothing to do: all replicas are in sync."}},
		{"a link breaks", []Wave{wave(1, 0, election("a", 0, 1, 2, BrokenLink, InSync, 0))}, nil,
			[]string{"A link between broker 1 and another broker broke at 2026-01-02 03:04:05 UTC, 60 s ago.", "", "", "", ""}},
		{"a link takes partitions from both ends", []Wave{wave(1, 0, election("a", 0, 1, 3, BrokenLink, InSync, 0), election("a", 1, 2, 3, BrokenLink, InSync, 0))}, nil,
			[]string{"Links of brokers 1 and 2 broke at 2026-01-02 03:04:05 UTC, 60 s ago.", "", "", "", ""}},
		{"a broker fails twice", []Wave{
			wave(1, -time.Hour, election("a", 0, 1, 2, Silent, InSync, 0)), wave(2, 0, election("a", 1, 1, -1, Lost, NoRule, 0)),
		}, nil, []string{"Broker 1 was lost at 2026-01-02 03:04:05 UTC, 60 s ago.", "1 partition needed a new leader: a-1.", "", "", ""}},
		{"a broker does not return", []Wave{died}, func(o *Overview) {
			o.Controller, o.Brokers = 2, o.Brokers[1:]
			o.States[0].ISR = o.States[0].ISR[:2]
		}, []string{"", "", "", "", proven + "Start broker 1 again: until then, 1 partition is under-replicated."}},
		{"its disk hangs", []Wave{died}, func(o *Overview) {
			o.Unresponsive = Verdict{{Broker: 1, Directory: "/logs"}}
			o.States[0].ISR = o.States[0].ISR[:2]
		}, []string{"", "", "", "", proven + "Until broker 1 works again, 1 partition is under-replicated.", ""}},
		{"a broker is sick", []Wave{wave(1, 0, election("a", 0, 1, 2, Sick, InSync, 0))}, func(o *Overview) {
			o.Sick = Sickness{{Broker: 1, Since: start, Witnesses: []cluster.BrokerID{2, 3}, Symptom: SlowDisk, Until: start.Add(2 * time.Minute)}}
			o.Unreachable = []Unreachable{{From: 1, To: 2}}
			o.States[0].ISR = o.States[0].ISR[:2]
		}, []string{
			"Broker 1 was sick at 2026-01-02 03:04:05 UTC, 60 s ago.", "", "", "",
			proven + "Until broker 1 is well again, 1 partition is under-replicated.",
			"Broker 1 has been sick since 2026-01-02 03:04:05 UTC: brokers 2 and 3 find that its disk is slow, unlike with other brokers. " +
				"That has ended, and it returns at 2026-01-02 03:06:05 UTC. " + (&SickBroker{Symptom: SlowDisk}).Remedy(),
		}},
		{"some partitions are elected later", []Wave{died, wave(2, time.Second, election("b", 0, 1, -1, Lost, NoRule, 0))}, func(o *Overview) {
			o.Controller, o.Brokers = 2, o.Brokers[1:]
			o.States[1].Leader = -1
		}, []string{
			"Broker 1 was lost at 2026-01-02 03:04:06 UTC, 59 s ago.",
			"4 partitions needed a new leader: a-0, a-1, b-0 and __consumer_offsets-0.",
			"Taken over by broker 2 (2) and broker 3 (1): the first replica of each that was alive and in sync; 1 found no new leader.",
			"Producers had no leader for 48 ms.",
			"Whether acknowledged records are lost is not known: some partitions have no leader. Start broker 1: a-1 has no leader. " +
				RemedyForCutOff,
		}},
		{"the same broker died before", []Wave{died, wave(2, 10*time.Second, election("a", 1, 3, 1, Preferred, InSync, 0)),
			wave(3, 20*time.Second, election("a", 1, 1, 2, Stopped, InSync, 3*time.Millisecond))}, nil, []string{
			"Broker 1 was shut down at 2026-01-02 03:04:25 UTC, 40 s ago.",
			"1 partition needed a new leader: a-1.", "", "Producers had no leader for 3 ms.", "",
		}},
		{"under an Apache controller", []Wave{died, {At: start, Changes: Group([]Election{
			{Partition: tp("a", 0), Decision: Decision{From: 2, To: 3, Cause: Unrecorded}},
		})}}, nil, []string{
			"Broker 2 lost partitions by 2026-01-02 03:04:05 UTC, 60 s ago; why was not recorded.",
			"1 partition needed a new leader: a-0.", "Taken over by broker 3 (1).", "How long producers had no leader was not measured.", "",
		}},
		{"all brokers restart", []Wave{wave(1, 0, election("a", 0, 1, 2, Restarted, InSync, 0), election("a", 1, 2, 1, Restarted, InSync, 0))}, nil, []string{
			"Brokers 1 and 2 restarted at 2026-01-02 03:04:05 UTC, 60 s ago.", "2 partitions needed a new leader: a-0 and a-1.", "", "", "",
		}},
		{"all brokers had restarted before", []Wave{
			wave(1, -2*time.Minute, election("a", 0, -1, 1, Leaderless, Furthest, 0)), wave(2, 0, election("a", 0, 1, 2, Silent, InSync, 0)),
		}, nil, []string{"", "", "", "", "Whether acknowledged records are lost is not known: " + allDown +
			", by 2026-01-02 03:02:05 UTC. All replicas are in sync now."}},
		{"an unclean election", []Wave{wave(1, 0, election("a", 0, 1, 2, Lost, Unclean, 0))}, nil, []string{
			"Broker 1 was lost at 2026-01-02 03:04:05 UTC, 60 s ago.", "",
			"Taken over by broker 2 (1), though not in sync: no replica in sync was alive.",
			"How long producers had no leader was not measured.",
			"ACKNOWLEDGED RECORDS MAY BE LOST. All replicas are in sync now.",
		}},
		{"an unclean election when a replica returns", []Wave{wave(1, 0, election("a", 0, 1, -1, Lost, NoRule, 0)),
			wave(2, time.Second, election("a", 0, -1, 2, Leaderless, Unclean, time.Second))}, nil, []string{
			"", "", "", "", "ACKNOWLEDGED RECORDS MAY BE LOST. All replicas are in sync now.",
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := three(time.Minute, test.waves...)
			if test.change != nil {
				test.change(o)
			}
			got := strings.Split(strings.TrimSuffix(o.ExplainLast(), "\n"), "\n")
			if len(got) != len(test.want) {
				t.Fatalf("got %q", got)
			}
			for i, want := range test.want {
				if want != "" && got[i] != want {
					t.Errorf("line %d\ngot  %s\nwant %s", i+1, got[i], want)
				}
			}
		})
	}
}

// TestReassuranceNeedsProof changes one thing at a time in a failover that is proven harmless.
func TestReassuranceNeedsProof(t *testing.T) {
	then := func(sequence int64, from, to cluster.BrokerID, cause Cause, rule Rule) func(*Overview) {
		return func(o *Overview) {
			o.Waves = append(o.Waves, wave(sequence, time.Second, election("a", 1, from, to, cause, rule, 0)))
		}
	}
	earlier := func(age time.Duration) func(*Overview) {
		return func(o *Overview) { o.Waves[0] = wave(1, -age, election("a", 1, -1, 1, Leaderless, Incomplete, 0)) }
	}
	for name, test := range map[string]struct {
		change func(*Overview)
		want   string
	}{
		"nothing":             {func(*Overview) {}, "Nothing to do"},
		"Apache's controller": {func(o *Overview) { o.Brokers[0].Ours = false }, "not known: the controller is Apache's"},
		"no controller":       {func(o *Overview) { o.Controller = -1 }, "not known: there is no controller"},
		"no record":           {then(3, 2, 3, Unrecorded, NoRule), "not known: an election was not recorded"},
		"a missing wave":      {then(4, 2, 3, Preferred, InSync), "not known: the journal lacks"},
		"too large a wave":    {func(o *Overview) { o.Waves[1].Omitted = 1 }, "not known: the journal lacks"},
		"the only replica":    {then(3, -1, 2, Leaderless, InSync), "not known: all in-sync replicas"},
		"the furthest log":    {then(3, -1, 2, Leaderless, Furthest), "not known: all in-sync replicas"},
		"an earlier loss":     {earlier(time.Hour), "MAY BE LOST"},
		"a loss long ago":     {earlier(2 * Recent), "Nothing to do"},
		"a truncation":        {func(o *Overview) { o.Evidence.Lost = true }, "MAY BE LOST. All replicas"},
		"another finding":     {func(o *Overview) { o.Evidence.Troubled = true }, "may be lost. All replicas"},
	} {
		o := three(time.Minute, wave(1, -time.Second, election("a", 0, 2, 1, Preferred, InSync, 0)), wave(2, 0, election("a", 0, 1, 2, Died, InSync, 0)))
		test.change(o)
		if got := o.ExplainLast(); !strings.Contains(got, test.want) || strings.Contains(got, "Nothing to do") != (test.want == "Nothing to do") {
			t.Errorf("%s: want %q:\n%s", name, test.want, got)
		}
	}
}

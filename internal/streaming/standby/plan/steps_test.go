package plan

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/statemachine"
)

var tp0 = cluster.TopicPartition{Topic: "t"}

// surveyOf has one partition that is ready for every step, before change.
func surveyOf(change func(*Partition)) *Survey {
	p := &Partition{Topic: tp0.Topic, Epoch: 1 << 29, Committed: 5, End: 5, Joined: true, Sealed: true}
	change(p)
	return &Survey{Partitions: []Surveyed{{tp0, p}}}
}

func TestStepsWaitForEveryPartition(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Partition)
		want   [4]Role // of a switch from Following and Halted, and of a failover from Halted and Sealing
	}{
		"ready":          {func(*Partition) {}, [4]Role{Halted, Active, Sealing, Active}},
		"behind":         {func(p *Partition) { p.Committed, p.End = 4, 4 }, [4]Role{Following, Following, Sealing, Active}},
		"not replicated": {func(p *Partition) { p.Committed = 4 }, [4]Role{Following, Halted, Halted, Sealing}},
		"stopped":        {func(p *Partition) { p.Stop = "why" }, [4]Role{Following, Following, Sealing, Active}},
		"not compared":   {func(p *Partition) { p.Joined = false }, [4]Role{Following, Active, Sealing, Active}},
		"appending":      {func(p *Partition) { p.Busy = true }, [4]Role{Halted, Halted, Halted, Sealing}},
		"an old epoch":   {func(p *Partition) { p.Epoch = 3 }, [4]Role{Halted, Halted, Halted, Sealing}},
		"not sealed":     {func(p *Partition) { p.Sealed = false }, [4]Role{Halted, Active, Sealing, Sealing}},
	} {
		var got [4]Role
		for i, role := range []Role{Following, Halted, Halted, Sealing} {
			next, _ := State{Role: role, Floor: 100}.StepSwitch(surveyOf(test.change), Ends{tp0: 5}, true)
			if i >= 2 {
				next, _ = State{Role: role, Floor: 100}.StepFailover(surveyOf(test.change))
			}
			got[i] = next.Role
		}
		if got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
	if next, _ := (State{Role: Halted}).StepSwitch(surveyOf(func(*Partition) {}), Ends{tp0: 5}, false); next.Role != Halted {
		t.Errorf("it is %s after one reading of the source", next.Role)
	}
}

// The orders to the source arrive at any later time, and repeatedly.
func TestNoOrderOfOrdersOpensBothSides(t *testing.T) {
	opened := 0
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		standby, source := State{Role: Following}, State{Role: Active}
		var fenced int64
		sent := []func(){func() {}}
		for range 30 {
			switch number := standby.Switch; random.IntN(6) {
			case 0:
				standby, _ = standby.BeginSwitch(true, 0)
				number = standby.Switch
				sent = append(sent, func() {
					if next, err := source.Fenced("s", number, 0); err == nil {
						source, fenced = next, number
					}
				})
			case 1:
				number -= random.Int64N(2)
				if next, err := standby.CancelSwitch(number); err == nil {
					standby, sent = next, append(sent, func() { source = source.Unfenced("s", number) })
				}
			case 2:
				if standby.Switching && fenced == number {
					standby, _ = standby.StepSwitch(surveyOf(func(*Partition) {}), Ends{tp0: 5}, true)
				}
			default:
				sent[len(sent)-1-random.IntN(min(len(sent), 4))]()
			}
			if standby.Role == Active && source.Role == Active {
				t.Fatalf("seed %d: %+v and %+v", seed, standby, source)
			}
		}
		if standby.Role == Active {
			opened++
		}
	}
	if opened < 20 {
		t.Errorf("only %d switches have ended", opened)
	}
}

func TestSeal(t *testing.T) {
	open := []producers.State{{ProducerID: 1, TxnFirstOffset: cluster.NoOffset}, {ProducerID: 2, TxnFirstOffset: 3}}
	for name, test := range map[string]struct {
		known   []producers.State
		changes []statemachine.Record
		want    [][2]int64 // the producer and the last offset of each batch
	}{
		"no open transaction": {open[:1], nil, nil},
		"an open transaction": {open, nil, [][2]int64{{2, 5}}},
		"transactional ids":   {nil, []statemachine.Record{{Key: []byte{1}}, {Key: []byte{2}}}, [][2]int64{{-1, 6}}},
	} {
		batches, err := Seal(5, test.known, test.changes, 0)
		must.NoError(t, err)
		var got [][2]int64
		for _, batch := range split(batches) {
			got = append(got, [2]int64{batch.ProducerID(), int64(batch.LastOffset())})
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestNothingIsCompleteAfterTheLastListOfTopics(t *testing.T) {
	for listedMs, want := range map[int64]int64{950: 900, 800: 800, 0: 300} {
		known := func(string) Known { return Known{Proofs: []Proof{{CompleteMs: 300}}} }
		if got := Summarise(surveyOf(func(p *Partition) { p.LagMs = 100 }), known, 1000, listedMs).CompleteMs; got != want {
			t.Errorf("listed at %d: complete at %d, want %d", listedMs, got, want)
		}
	}
}

func TestAnEarlierProofCountsOnlyWhileItHolds(t *testing.T) {
	var note Note
	must.NoError(t, json.Unmarshal([]byte(`{"complete_ms":300,"ends":[5]}`), &note))
	known := func(string) Known {
		return Known{Proofs: []Proof{{CompleteMs: 3_600_000}, {600, []cluster.Offset{9}}, note.Proof}}
	}
	for end, want := range map[cluster.Offset]int64{9: 600, 8: 300, 4: 0} {
		survey := &Survey{Partitions: []Surveyed{{tp0, &Partition{End: end, LagMs: -1}}}}
		if got := Summarise(survey, known, 1000, 0).CompleteMs; got != want {
			t.Errorf("with the end %d: complete at %d, want %d", end, got, want)
		}
	}
}

func TestSettings(t *testing.T) {
	wanted, unknown := Settings(map[string]Setting{
		"retention.ms": {"-1", false}, "segment.ms": {"9", false}, "cleanup.policy": {"delete", true}, "segment.bytes": {"5", false},
		"min.insync.replicas": {"3", true}, "remote.storage.enable": {"true", true}, "later": {"1", true}, "later.default": {"1", false},
	}, map[string]string{"segment.bytes": "4", "min.insync.replicas": "1", "only.ours": "1"},
		map[string]string{"retention.ms": "7", "segment.ms": "9", "cleanup.policy": "delete", "segment.bytes": "5"},
		func(key, _ string) bool { return key != "later" && key != "later.default" })
	want := map[string]string{"retention.ms": "-1", "cleanup.policy": "delete", "min.insync.replicas": "1", "only.ours": "1"}
	if !maps.Equal(wanted, want) || !slices.Equal(unknown, []string{"later"}) {
		t.Errorf("%v, without %v", wanted, unknown)
	}
}

func TestRetentionIsComparedInAnyUnit(t *testing.T) {
	ours := BrokerLimits(map[string]Setting{"log.retention.minutes": {Value: "120"}, "log.retention.hours": {Value: "168"}})
	for hours, want := range map[string]int{"2": 0, "168": 1, "-1": 1} {
		var r Review
		r.CompareBrokers(map[string]Setting{"log.retention.hours": {Value: hours}}, ours)
		if len(r.Warnings) != want {
			t.Errorf("%s hours: %v", hours, r.Warnings)
		}
	}
}

func TestAddMinISR(t *testing.T) {
	for _, test := range []struct {
		theirs, sourceReplicas, ours, replicas int
		want                                   string
	}{{2, 3, 1, 3, "2"}, {2, 3, 1, 2, ""}, {2, 3, 1, 1, ""}, {2, 3, 1, 5, "2"}, {1, 3, 2, 3, ""}, {1, 1, 2, 1, "1"}} {
		settings := map[string]string{}
		AddMinISR(settings, map[string]Setting{minISRKey: {Value: strconv.Itoa(test.theirs)}}, map[string]string{minISRKey: strconv.Itoa(test.ours)}, test.sourceReplicas, test.replicas)
		if settings[minISRKey] != test.want {
			t.Errorf("%+v: %v", test, settings)
		}
	}
}

func TestEpochsLastForManySwitches(t *testing.T) {
	var epoch cluster.LeaderEpoch
	for i := range 15_000 {
		s := State{Role: Following}
		s.Floor = s.FloorAbove(epoch)
		if !(2 * s.Floor).Plausible() {
			t.Fatalf("follow is refused after %d switches", i)
		}
		epoch = epoch.Above(s.halt(&Survey{Highest: epoch.Above(s.Floor)}).Floor)
	}
}

func TestALostLeaseDoesNotReturn(t *testing.T) {
	var lease Lease
	for i, step := range []struct {
		order  Order
		holder int64
	}{
		{Order{Action: Hold, Command: 1, Replaces: &Lease{}}, 1},
		{Order{Action: Hold, Command: 2, Replaces: &Lease{}}, 1},
		{Order{Action: Hold, Command: 1}, 1},
		{Order{Action: Hold, Command: 2, Replaces: &Lease{1, 0}}, 1},
		{Order{Action: Hold, Command: 2, Replaces: &Lease{1, 1}}, 2},
		{Order{Action: Release, Command: 1}, 2},
		{Order{Action: Release, Command: 2}, 0},
		{Order{Action: Hold, Command: 1}, 0},
	} {
		lease = lease.After(&step.order)
		if lease.Command != step.holder {
			t.Fatalf("after step %d, the lease is %+v", i, lease)
		}
	}
}

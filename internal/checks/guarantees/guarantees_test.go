package guarantees

import (
	"slices"
	"testing"
	"time"
)

func second(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func fault(kind Kind, broker int, from, to float64) Fault {
	return Fault{Kind: kind, Broker: broker, Span: Span{second(from), second(to)}}
}

func cut(a, b int, from, to float64) Fault { return Fault{Cut, a, b, Span{second(from), second(to)}} }

func promise(brokers int, faults []Fault) Promises {
	return Promise(Partition{
		Brokers: brokers, Controller: brokers, Replicas: []int{1, 2, 3}, MinInsync: 2, Acks1: true,
		Session: second(18), ReplicaWait: second(10), CatchUp: second(3), LagTime: second(30), LagMax: second(1),
	}, faults)
}

func TestWhenWritesMustContinue(t *testing.T) {
	for name, test := range map[string]struct {
		faults []Fault
		from   float64
	}{
		"a kill":                    {[]Fault{fault(Kill, 1, 0, 900)}, 1},
		"a disk hangs":              {[]Fault{fault(Hang, 1, 0, 900)}, 2},
		"two links":                 {[]Fault{cut(1, 2, 0, 900), cut(1, 3, 0, 900)}, 10},
		"a leader is ahead":         {[]Fault{fault(Lag, 2, -9, 900), fault(Lag, 3, -9, 900), fault(Freeze, 1, 0, 900)}, 19},
		"a follower of that leader": {[]Fault{fault(Lag, 2, -9, 900), fault(Lag, 3, -9, 900), fault(Freeze, 2, 0, 900)}, 1},
		"two faults overlap":        {[]Fault{fault(Freeze, 1, 0, 900), fault(Kill, 1, 0.5, 900)}, 1.5},
		"all restart":               {[]Fault{fault(Kill, 1, 0, 5), fault(Kill, 2, 0, 5), fault(Stop, 3, 0, 5)}, 8},
		"one does not boot":         {[]Fault{fault(PowerLoss, 1, 0, 5), fault(PowerLoss, 2, 0, 5), fault(PowerLoss, 3, 0, 900)}, 26},
		"only empty disks":          {[]Fault{fault(DiskLoss, 1, 0, 5), fault(Kill, 2, 0, 900), fault(Kill, 3, 0, 900)}, 913},
		"the last one is late":      {[]Fault{fault(Stop, 1, 0, 50), fault(Stop, 2, 5, 50), fault(Kill, 3, 10, 900)}, 903},
	} {
		pauses := promise(3, test.faults).Pauses
		paused := func(at time.Duration) bool {
			return slices.ContainsFunc(pauses, func(p Pause) bool { return p.Has(at) })
		}
		if from := second(test.from); !paused(from-1) || paused(from) {
			t.Errorf("%s: %v, want writes from %v", name, pauses, from)
		}
	}
}

// Broker 1 has acknowledged a record half a second before the time 10.
func TestWhatMayBeLost(t *testing.T) {
	stopped, isolated := fault(Stop, 3, 0, 40), fault(Isolation, 3, 0, 40)
	for name, test := range map[string]struct {
		faults         []Fault
		acksAll, acks1 bool
	}{
		"a kill":                           {faults: []Fault{fault(Kill, 1, 10, 40)}},
		"a kill, with a follower behind":   {faults: []Fault{fault(Lag, 2, 0, 40), fault(Kill, 1, 10, 40)}, acks1: true},
		"two stops, with one behind":       {faults: []Fault{fault(Lag, 3, 0, 40), fault(Stop, 1, 10, 40), fault(Stop, 2, 10, 40)}},
		"a short freeze, with all behind":  {faults: []Fault{fault(Lag, 2, 0, 40), fault(Lag, 3, 0, 40), fault(Freeze, 1, 10, 12)}},
		"the last one is isolated":         {faults: []Fault{stopped, fault(Kill, 2, 2, 12), fault(Isolation, 1, 8, 90)}},
		"the leader outlasts a power cut":  {faults: []Fault{stopped, fault(PowerLoss, 2, 10, 40), fault(Kill, 1, 14, 200)}},
		"it fails with it, and returns":    {faults: []Fault{stopped, fault(PowerLoss, 2, 10, 40), fault(Kill, 1, 10, 41)}},
		"it fails with it, and stays away": {[]Fault{stopped, fault(PowerLoss, 2, 10, 40), fault(Kill, 1, 10, 200)}, true, true},
		"two lose power":                   {faults: []Fault{fault(PowerLoss, 1, 10, 40), fault(PowerLoss, 2, 10, 40)}},
		"both in sync lose power":          {[]Fault{stopped, fault(PowerLoss, 1, 10, 40), fault(PowerLoss, 2, 10, 40)}, true, true},
		"the only copy is lost later":      {[]Fault{stopped, fault(PowerLoss, 2, 10, 40), fault(DiskLoss, 1, 30, 40)}, true, true},
		"a copy of a copy is left":         {faults: []Fault{stopped, fault(PowerLoss, 2, 10, 40), fault(DiskLoss, 1, 90, 99)}},
		"the controller sees the order":    {faults: []Fault{isolated, fault(PowerLoss, 2, 10, 40), fault(Kill, 1, 12, 200)}},
		"the controller fails, too":        {[]Fault{isolated, fault(PowerLoss, 2, 10, 40), fault(Kill, 1, 12, 200), fault(Kill, 4, 12, 40)}, true, true},
		"two lose disks":                   {faults: []Fault{fault(DiskLoss, 1, 10, 40), fault(DiskLoss, 2, 10, 40)}},
	} {
		got, record := promise(4, test.faults), []Record{{1, second(9.5), second(9.5)}}
		if (len(got.AcksAll.Excess(record)) == 0) != test.acksAll || (len(got.Acks1.Excess(record)) == 0) != test.acks1 {
			t.Errorf("%s: acks=all may lose %v, and acks=1 %v", name, got.AcksAll, got.Acks1)
		}
	}
}

func TestALongIsolationCostsOnlyTheLastMoments(t *testing.T) {
	lost := []Record{{1, second(9.99), second(9.99)}, {1, second(10.5), second(10.5)}}
	if excess := promise(3, []Fault{fault(Isolation, 1, 10, 90)}).Acks1.Excess(lost); !slices.Equal(excess, lost[1:]) {
		t.Errorf("got %v", excess)
	}
}

func TestAReturnAllowsNoPause(t *testing.T) {
	if pauses := promise(3, []Fault{fault(Kill, 1, 0, 40), fault(Lag, 2, 60, 90)}).Pauses; len(pauses) != 1 {
		t.Errorf("got %v, want only the failover", pauses)
	}
}

func TestACutCostsOnlyOneLastMoment(t *testing.T) {
	lost := []Record{{1, second(5), second(5)}, {1, second(5.04), second(5.04)}, {1, second(5.06), second(5.06)}}
	if excess := promise(3, []Fault{cut(1, 2, 0, 90)}).Acks1.Excess(lost); !slices.Equal(excess, lost[2:]) {
		t.Errorf("got %v", excess)
	}
}

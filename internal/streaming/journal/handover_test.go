package journal

import (
	"strings"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
)

func handover(from, to cluster.BrokerID) Election {
	e := election("a", 0, from, to, Stopped, InSync, 0)
	e.Drained = true
	return e
}

// Broker 1 truncates a-0 a minute after the start.
func TestHandedOver(t *testing.T) {
	died, nameless := election("a", 0, 1, 2, Died, InSync, 0), wave(2, 0, election("a", 0, 2, 3, Died, InSync, 0))
	nameless.Changes[0].Partitions = nil
	for name, test := range map[string]struct {
		waves []Wave
		want  bool
	}{
		"no journal":                   {nil, false},
		"a handover":                   {[]Wave{wave(1, 0, handover(1, 2))}, true},
		"one in which it followed":     {[]Wave{wave(1, 0, handover(2, 1))}, true},
		"a stop without a drain":       {[]Wave{wave(1, 0, election("a", 0, 1, 2, Stopped, InSync, 0))}, false},
		"a death, and others hand on":  {[]Wave{wave(1, 0, died), wave(2, 0, handover(2, 3))}, false},
		"a death, and it leads again":  {[]Wave{wave(1, 0, died), wave(2, time.Minute+time.Millisecond, handover(2, 1))}, false},
		"a death long before":          {[]Wave{wave(1, 0, died), wave(2, 0, handover(2, 1)), wave(3, 0, handover(1, 2))}, true},
		"a death after the truncation": {[]Wave{wave(1, 0, handover(1, 2)), wave(2, time.Hour, died)}, true},
		"a wave is missing":            {[]Wave{wave(1, 0, handover(1, 2)), wave(3, time.Hour, died)}, false},
		"names are missing":            {[]Wave{wave(1, 0, handover(1, 2)), nameless}, false},
	} {
		if got := HandedOver(test.waves, tp("a", 0), 1, start.Add(time.Minute)); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Broker 1 hands over to broker 2, which then goes down too. After their start, broker 1 truncates.
func TestRestartOfAllReplicas(t *testing.T) {
	for name, test := range map[string]struct {
		cause     Cause
		preserved []cluster.BrokerID
		proven    bool
	}{
		"in order":                    {Restarted, []cluster.BrokerID{2, 3}, true},
		"a crash":                     {Restarted, nil, false},
		"without the last leader":     {Lost, []cluster.BrokerID{3}, false},
		"the last stop has no record": {Unrecorded, []cluster.BrokerID{2}, true},
		"another may have led":        {Unrecorded, []cluster.BrokerID{2, 3}, false},
	} {
		back := election("a", 0, -1, 3, Leaderless, Furthest, 0)
		back.Preserved = test.preserved
		o := Overview{At: start.Add(time.Minute), Controller: 1, Brokers: []cluster.Broker{{ID: 1, Ours: true}}}
		o.Waves = []Wave{wave(1, 0, handover(1, 2)), wave(2, 0, election("a", 0, 2, -1, test.cause, NoRule, 0))}
		if o.Account(start).Doubt == "" {
			t.Errorf("%s: no doubt before the election", name)
		}
		o.Waves = append(o.Waves, wave(3, 0, back))
		if got := HandedOver(o.Waves, tp("a", 0), 1, o.At); got != test.proven {
			t.Errorf("%s: handed over is %v", name, got)
		}
		text, proven := o.verdict(o.LastFailover())
		if proven != test.proven || strings.Contains(text, "none with acks=1") != test.proven {
			t.Errorf("%s: %s", name, text)
		}
	}
}

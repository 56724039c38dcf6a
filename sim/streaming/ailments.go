package streaming

import (
	"slices"
	"time"

	"understudy/internal/checks/guarantees"
)

// ailment is what makes a machine sick.
type ailment struct {
	name    string
	in, out impairment // of its link
	// starved is set if its process runs for 10 ms in each 200 ms.
	starved bool
	// slowDisk is set if its fsyncs take a hundred times as long, and its writes wait for them.
	slowDisk bool
	// variant is set if it resembles another one. The enumeration then has it only among three brokers.
	variant bool
}

const narrowRate = 300_000 / 8

var (
	lossOutwards = &ailment{name: "loss outwards", out: impairment{loss: 0.2}, variant: true}
	narrowUplink = &ailment{name: "narrow uplink", out: impairment{rate: narrowRate}}
)

var ailments = []*ailment{
	{name: "loss of 5 %", in: impairment{loss: 0.05}, out: impairment{loss: 0.05}, variant: true},
	{name: "loss of 20 %", in: impairment{loss: 0.2}, out: impairment{loss: 0.2}},
	{name: "loss inwards", in: impairment{loss: 0.2}, variant: true},
	lossOutwards,
	{name: "narrow downlink", in: impairment{rate: narrowRate}, variant: true},
	narrowUplink,
	{name: "no large packets", in: impairment{dropsLarge: true}, out: impairment{dropsLarge: true}},
	{name: "no large packets inwards", in: impairment{dropsLarge: true}, variant: true},
	{name: "no large packets outwards", out: impairment{dropsLarge: true}, variant: true},
	{name: "starved processor", starved: true},
	{name: "slow disk", slowDisk: true},
}

// kind is Slow if the broker never keeps another one waiting for a second.
func (a *ailment) kind() guarantees.Kind {
	if a.starved || a.slowDisk {
		return guarantees.Slow
	}
	return guarantees.Sick
}

// illness is an ailment of one machine. It outlasts the machine's processes.
type illness struct {
	*ailment
	peer              *broker // only the packets to and from that one suffer; nil: all do
	inbound, outbound bottleneck
}

// sicken gives the broker's machine an ailment, until cure is called. With a peer, it only hinders their link.
func (b *broker) sicken(a *ailment, peer *broker) (cure func()) {
	w, mine := b.w, &illness{ailment: a, peer: peer, inbound: bottleneck{impairment: a.in}, outbound: bottleneck{impairment: a.out}}
	w.Trace("sick", "broker %d: %s", b.id, a.name)
	b.illnesses = append(b.illnesses, mine)
	var hinder func()
	hinder = func() {
		if !slices.Contains(b.illnesses, mine) {
			return
		}
		if a.starved {
			stall := w.Between(170*time.Millisecond, 210*time.Millisecond)
			b.stall(stall)
			w.After(stall+10*time.Millisecond, hinder)
		} else if a.slowDisk {
			write := w.Between(slowSync/3, slowSync*5/3)
			if b.blocked == nil {
				b.blockWrites(write)
			}
			w.After(write+10*time.Millisecond, hinder)
		}
	}
	hinder()
	return func() {
		w.Trace("cured", "broker %d: %s", b.id, a.name)
		b.illnesses = slices.DeleteFunc(b.illnesses, func(other *illness) bool { return other == mine })
	}
}

// stall is a short pause that another one can take over.
func (b *broker) stall(d time.Duration) {
	if b.up && !b.paused {
		b.pause(d)
		b.stalled = true
	}
}

const (
	usualSync = 3 * time.Millisecond
	slowSync  = 100 * usualSync
)

// noteSync lets the logs measure a time for an fsync, although no step takes any.
func (b *broker) noteSync() {
	b.syncTook = usualSync
	if slices.ContainsFunc(b.illnesses, func(i *illness) bool { return i.slowDisk }) {
		b.syncTook = slowSync
	}
}

// logClock is the clock of the logs. Its first reading after an fsync includes the time of that.
func (b *broker) logClock() time.Time {
	took := b.syncTook
	b.syncTook = 0
	return b.clock().Add(took)
}

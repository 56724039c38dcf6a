package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
)

const (
	// WavesMax is how many waves the journal keeps.
	WavesMax = 256
	// WaveBytesMax limits the size of a wave's record. A larger wave needs several: see Split.
	WaveBytesMax = 32 << 10
	// version is the version of the format of Wave and Leaders.
	version = 1
)

// Cause is why the leadership before an election ended.
type Cause string

// The causes.
const (
	Died       Cause = "died"       // the process ended: its port refused connections
	Lost       Cause = "lost"       // the broker's session ended
	Restarted  Cause = "restarted"  // the broker was away while there was no controller
	Stopped    Cause = "stopped"    // controlled shutdown
	DiskFailed Cause = "disk"       // the log directory failed
	Silent     Cause = "silent"     // the broker stopped answering its witnesses
	DiskHung   Cause = "disk-hung"  // a write to a log directory did not end
	DiskFull   Cause = "disk-full"  // a log directory had no room for producers
	BrokenLink Cause = "link"       // two brokers did not hear each other; the fault can be at either one
	Sick       Cause = "sick"       // the broker was much slower than the others
	Leaderless Cause = "leaderless" // there was no leader, and now a replica can lead
	Preferred  Cause = "preferred"  // leadership returned to the preferred replica
	Reassigned Cause = "reassigned" // the partition moves to other brokers
	Unrecorded Cause = "unrecorded" // known only from the partition's state
)

// Causes are all causes for which a controller elects a leader.
var Causes = []Cause{Died, Lost, Restarted, Stopped, DiskFailed, Silent, DiskHung, DiskFull, BrokenLink, Sick, Leaderless, Preferred, Reassigned}

// Rule is why the new leader was chosen.
type Rule string

// The rules.
const (
	InSync     Rule = "in-sync"    // the first assigned replica that was alive and in sync
	Furthest   Rule = "furthest"   // the furthest log after all in-sync replicas were down
	Partial    Rule = "partial"    // the same, but an in-sync replica was missing or had lost records
	Incomplete Rule = "incomplete" // the furthest log, which lacks or may lack committed records
	Unclean    Rule = "unclean"    // not in sync, but the first one alive: records may be lost
	NoRule     Rule = ""           // no replica could lead, or the reason is not known
)

// Candidacy is the state of an assigned replica at the time of the election.
type Candidacy string

// The candidacies.
const (
	Ready        Candidacy = "ready"        // alive and in sync
	Behind       Candidacy = "behind"       // alive, not in sync
	Gone         Candidacy = "gone"         // the broker was not running
	Leaving      Candidacy = "leaving"      // the broker was shutting down
	Unresponsive Candidacy = "unresponsive" // the broker or its disk did not answer
	NoDisk       Candidacy = "no-disk"      // the log directory had failed
	NoRoom       Candidacy = "no-room"      // a log directory of the broker was full
	LogUnknown   Candidacy = "suspect"      // the broker has restarted since it was in sync
)

// Replica is a candidate of an election.
type Replica struct {
	Broker    cluster.BrokerID
	Candidacy Candidacy
}

// MarshalText writes "2:ready".
func (r Replica) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%d:%s", r.Broker, r.Candidacy), nil
}

// UnmarshalText reads what MarshalText writes.
func (r *Replica) UnmarshalText(text []byte) error {
	id, candidacy, ok := strings.Cut(string(text), ":")
	number, err := strconv.ParseInt(id, 10, 32)
	if !ok || err != nil {
		return fmt.Errorf("%q is not a replica", text)
	}
	*r = Replica{cluster.BrokerID(number), Candidacy(candidacy)}
	return nil
}

// Lossy reports whether acknowledged records may be lost with such an election.
func (r Rule) Lossy() bool { return r == Incomplete || r == Unclean }

// Decision is the outcome of an election and the reasons for it. From is NoBroker if the partition
// had no leader before, and To is NoBroker if it has none afterwards.
type Decision struct {
	From     cluster.BrokerID `json:"from"`
	To       cluster.BrokerID `json:"to"`
	Cause    Cause            `json:"cause"`
	Rule     Rule             `json:"rule,omitempty"`
	Replicas []Replica        `json:"replicas,omitempty"` // in the order of the assignment
	// Inquiry is the name of the inquiry.Rule that has ended the wait, if the controller has compared the logs.
	Inquiry string `json:"inquiry,omitempty"`
	// Drained: the old leader has confirmed that the whole ISR had its records with acks=1, and has taken no more.
	Drained bool `json:"drained,omitempty"`
	// Preserved is the ISR before the election, if all its members had stopped in order and the new leader has all their records.
	Preserved []cluster.BrokerID `json:"preserved,omitempty"`
}

// key is the same for equal decisions.
func (d *Decision) key() string {
	return fmt.Sprint(d.From, d.To, d.Cause, d.Rule, d.Replicas, d.Drained, d.Preserved, d.Inquiry)
}

// Election is the change of one partition's leader.
type Election struct {
	Partition cluster.TopicPartition
	Decision
	// Gap is how long the partition had no leader, or 0 if that is unknown. If AtLeast is set, it
	// may have been longer.
	Gap     time.Duration
	AtLeast bool
}

// Change is one decision for several partitions.
type Change struct {
	Decision
	GapMs      int64            `json:"no_leader_ms,omitempty"` // the longest, rounded up; 0: unknown
	AtLeast    bool             `json:"at_least,omitempty"`
	Count      int              `json:"count"`                // partitions, including those left out
	Partitions map[string]Spans `json:"partitions,omitempty"` // by topic
}

// Gap returns the longest time for which one of the partitions had no leader, or 0 if that is
// unknown.
func (c *Change) Gap() time.Duration { return time.Duration(c.GapMs) * time.Millisecond }

// Wave is a group of elections that a controller made together.
type Wave struct {
	Version         int                     `json:"version"`
	Sequence        int64                   `json:"seq"` // from 1, without gaps
	At              time.Time               `json:"at"`
	Controller      cluster.BrokerID        `json:"controller"`
	ControllerEpoch cluster.ControllerEpoch `json:"controller_epoch"`
	Changes         []Change                `json:"changes"`
	Omitted         int                     `json:"omitted,omitempty"` // partitions of changes that did not fit
	// Zxid is the zxid of the write that stored the record.
	Zxid int64 `json:"-"`
}

// Slot returns the number of the wave's znode.
func (w *Wave) Slot() int { return int(w.Sequence % WavesMax) }

// Group combines elections with the same decision. The change with the most partitions comes first.
func Group(elections []Election) []Change {
	var changes []Change
	var members []map[string][]int32 // of each change: partition numbers by topic
	known := map[string]int{}
	for i := range elections {
		e := &elections[i]
		key := e.key()
		at, ok := known[key]
		if !ok {
			at = len(changes)
			known[key] = at
			changes = append(changes, Change{Decision: e.Decision, Partitions: map[string]Spans{}})
			members = append(members, map[string][]int32{})
		}
		change := &changes[at]
		change.Count++
		change.GapMs = max(change.GapMs, int64((e.Gap+time.Millisecond-1)/time.Millisecond))
		change.AtLeast = change.AtLeast || e.AtLeast
		members[at][e.Partition.Topic] = append(members[at][e.Partition.Topic], e.Partition.Partition)
	}
	for at := range changes {
		for topic, numbers := range members[at] { // any order: each topic is converted on its own
			changes[at].Partitions[topic] = spansOf(numbers)
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int { return b.Count - a.Count })
	return changes
}

// Encode returns the record of a wave, at most WaveBytesMax long. If the wave needs Split, the record has only an excerpt.
func (w *Wave) Encode() []byte {
	whole := *w
	whole.Version = version
	if data := mustMarshal(&whole); len(data) <= WaveBytesMax {
		return data
	}
	if packed, records := pack(w.Changes); records == 1 {
		return mustMarshal(&waveRecord{w.excerpt(excerptBytesMax), packed})
	}
	return mustMarshal(w.excerpt(WaveBytesMax))
}

// excerpt has the wave's summary, with the first topic of each change. It leaves out the changes that do not fit. The counts
// stay correct.
func (w *Wave) excerpt(bytesMax int) Wave {
	kept := *w
	kept.Version, kept.Changes = version, nil
	room := bytesMax - len(mustMarshal(&kept)) - len(`,"omitted":2147483647`)
	for _, change := range w.Summary() {
		if topics := sortedKeys(change.Partitions); len(topics) > 1 {
			change.Partitions = map[string]Spans{topics[0]: change.Partitions[topics[0]]}
		}
		size := len(mustMarshal(&change)) + len(",")
		if size > room {
			change.Partitions = nil
			size = len(mustMarshal(&change)) + len(",")
		}
		if size > room {
			kept.Omitted += change.Count
			continue
		}
		room -= size
		kept.Changes = append(kept.Changes, change)
	}
	return kept
}

func mustMarshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("journal: %T cannot be encoded: %v", v, err))
	}
	return data
}

// ErrVersion means that a later version of understudy wrote the record.
var ErrVersion = errors.New("the record has a newer format")

// DecodeWave reads the record of a wave.
func DecodeWave(data []byte, zxid int64) (Wave, error) {
	var record waveRecord
	if err := json.Unmarshal(data, &record); err != nil {
		return Wave{}, fmt.Errorf("unreadable record of elections: %w", err)
	}
	w := record.Wave
	if w.Version != version {
		return w, fmt.Errorf("%w: %d", ErrVersion, w.Version)
	}
	w.Zxid = zxid
	if record.Packed == nil {
		return w, nil
	}
	changes, err := unpack(record.Packed)
	w.Changes, w.Omitted = changes, 0
	return w, err
}

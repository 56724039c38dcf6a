package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// LeadersBytesMax limits the size of the Leaders record, because a request to the ensemble may
// have 1 MiB. If a cluster needs more, from some 200,000 partitions on, its record has no topics.
// Elections without a record are then not noticed.
const LeadersBytesMax = 512 << 10

// Leaders has the leader of each partition after a wave.
type Leaders struct {
	Version  int                           `json:"version"`
	Sequence int64                         `json:"seq"`    // of the last wave that it includes
	Topics   map[string][]cluster.BrokerID `json:"topics"` // by partition number
	Zxid     int64                         `json:"-"`
}

// Leadership is a partition and its leader.
type Leadership struct {
	Partition cluster.TopicPartition
	Leader    cluster.BrokerID
}

// LeadersOf returns the record for a list that is sorted by topic and partition.
func LeadersOf(sequence int64, list []Leadership) *Leaders {
	l := &Leaders{Version: version, Sequence: sequence, Topics: map[string][]cluster.BrokerID{}}
	for _, one := range list {
		leaders := l.Topics[one.Partition.Topic]
		for len(leaders) < int(one.Partition.Partition) {
			leaders = append(leaders, cluster.NoBroker)
		}
		l.Topics[one.Partition.Topic] = append(leaders, one.Leader)
	}
	return l
}

// Encode returns the encoded record. If there are too many topics, it has none.
func (l *Leaders) Encode() []byte {
	data := mustMarshal(l)
	if len(data) > LeadersBytesMax {
		return mustMarshal(&Leaders{Version: version, Sequence: l.Sequence})
	}
	return data
}

// DecodeLeaders reads what Encode writes.
func DecodeLeaders(data []byte, zxid int64) (Leaders, error) {
	var l Leaders
	if err := json.Unmarshal(data, &l); err != nil {
		return l, fmt.Errorf("unreadable record of leaders: %w", err)
	}
	if l.Version != version {
		return l, fmt.Errorf("%w: %d", ErrVersion, l.Version)
	}
	l.Zxid = zxid
	return l, nil
}

// Journal has the records that the ensemble stores.
type Journal struct {
	Waves   []Wave // oldest first
	Leaders Leaders
	Began   time.Time // when its znode was created; zero: there is none
	Newer   int       // records in a newer format, left out
}

// Add adds the record of a wave. Records may be added in any order.
func (j *Journal) Add(data []byte, zxid int64) error {
	wave, err := DecodeWave(data, zxid)
	if errors.Is(err, ErrVersion) {
		j.Newer++
		return nil
	}
	if err != nil {
		return err
	}
	at, _ := slices.BinarySearchFunc(j.Waves, wave.Sequence, func(w Wave, sequence int64) int { return int(w.Sequence - sequence) })
	j.Waves = slices.Insert(j.Waves, at, wave)
	return nil
}

// Last returns the sequence number of the newest wave, or 0 if there is none.
func (j *Journal) Last() int64 {
	if len(j.Waves) == 0 {
		return 0
	}
	return j.Waves[len(j.Waves)-1].Sequence
}

// State is a partition's state in ZooKeeper.
type State struct {
	Partition cluster.TopicPartition
	Replicas  []cluster.BrokerID // assigned
	cluster.PartitionState
	Created   int64 // the zxid that created the znode
	CreatedAt time.Time
	ChangedAt time.Time // the last change of leader or ISR
}

// lastLeader returns a partition's leader according to the journal. ok is false if the journal does
// not know the partition, or only has an earlier topic of that name.
func (j *Journal) lastLeader(elections history, tp cluster.TopicPartition, created int64) (leader cluster.BrokerID, ok bool) {
	if last := elections.last(tp); last != nil && j.Waves[last.wave].Sequence > j.Leaders.Sequence {
		return last.change.To, j.Waves[last.wave].Zxid >= created
	}
	leaders := j.Leaders.Topics[tp.Topic]
	if j.Leaders.Zxid < created || int(tp.Partition) >= len(leaders) {
		return cluster.NoBroker, false
	}
	return leaders[tp.Partition], true
}

// Differing returns the partitions whose leaders are not the ones in the journal.
func (j *Journal) Differing(list []Leadership) (partitions []cluster.TopicPartition) {
	elections := historyOf(j.Waves)
	for _, one := range list {
		if leader, ok := j.lastLeader(elections, one.Partition, 0); ok && leader != one.Leader {
			partitions = append(partitions, one.Partition)
		}
	}
	return partitions
}

// Missed returns the elections that led to these states but have no record, as one wave for each
// controller that made some. Their exact time and cause are unknown, so a wave has the time of the
// last change of its states. The waves have no sequence numbers.
func (j *Journal) Missed(states []State) []Wave {
	elections := map[cluster.ControllerEpoch][]Election{}
	at := map[cluster.ControllerEpoch]time.Time{}
	recorded := historyOf(j.Waves)
	for i := range states {
		s := &states[i]
		leader, ok := j.lastLeader(recorded, s.Partition, s.Created)
		if !ok || leader == s.Leader {
			continue
		}
		decision := Decision{From: leader, To: s.Leader, Cause: Unrecorded}
		elections[s.ControllerEpoch] = append(elections[s.ControllerEpoch], Election{Partition: s.Partition, Decision: decision})
		if s.ChangedAt.After(at[s.ControllerEpoch]) {
			at[s.ControllerEpoch] = s.ChangedAt
		}
	}
	var waves []Wave
	for _, epoch := range sortedKeys(elections) {
		waves = append(waves, Wave{At: at[epoch], Controller: cluster.NoBroker, ControllerEpoch: epoch, Changes: Group(elections[epoch])})
	}
	return waves
}

package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

const (
	// LeadersBytesMax limits the size of a record of leaders, because a request to the ensemble may
	// have 1 MiB. A cluster that needs more, from some 100,000 partitions on, has its topics in pages.
	LeadersBytesMax = 512 << 10
	// LeadersPages is how many pages there are then. A page that is too large has no topics. Elections
	// without a record are then not noticed.
	LeadersPages = 64
)

// Leaders has the leader of each partition after a wave.
type Leaders struct {
	Version  int                           `json:"version"`
	Sequence int64                         `json:"seq"`             // of the last wave that it includes
	Topics   map[string][]cluster.BrokerID `json:"topics"`          // by partition number
	Paged    bool                          `json:"paged,omitempty"` // the topics are in the pages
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

// Encode returns the encoded record, and its pages if it needs them. A page changes only with the leaders of its topics.
func (l *Leaders) Encode() (record []byte, pages [][]byte) {
	if data := mustMarshal(l); len(data) <= LeadersBytesMax {
		return data, nil
	}
	var topics [LeadersPages]map[string][]cluster.BrokerID
	for i := range topics {
		topics[i] = map[string][]cluster.BrokerID{}
	}
	for name, leaders := range l.Topics { // any order: it fills maps
		topics[crc32.ChecksumIEEE([]byte(name))%LeadersPages][name] = leaders
	}
	for _, some := range topics {
		page := mustMarshal(&Leaders{Version: version, Topics: some})
		if len(page) > LeadersBytesMax {
			page = NoLeaders()
		}
		pages = append(pages, page)
	}
	return mustMarshal(&Leaders{Version: version, Sequence: l.Sequence, Paged: true}), pages
}

// NoLeaders returns a record without topics.
func NoLeaders() []byte { return mustMarshal(&Leaders{Version: version}) }

// AddPage adds the topics of a page. It may be newer than the record, because the waves in between lead to the same leaders.
func (l *Leaders) AddPage(data []byte) error {
	page, err := DecodeLeaders(data, 0)
	if err != nil {
		return err
	}
	if l.Topics == nil {
		l.Topics = map[string][]cluster.BrokerID{}
	}
	maps.Copy(l.Topics, page.Topics)
	return nil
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

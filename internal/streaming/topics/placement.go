package topics

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
)

// Placement places the replicas of new partitions with Kafka's default algorithm
// (AdminUtils.assignReplicasToBrokers).
type Placement struct {
	Brokers      []cluster.Broker   // live ones
	Cordoned     []cluster.BrokerID // those among them that take no new replicas
	Unresponsive []cluster.BrokerID // those that take them only if the others are too few
	Partitions   int32              // how many to place
	Factor       int16
	First        int32 // number of the first partition placed: > 0 when a topic grows
	// FixedStart is the index of partition 0's first replica among the brokers, and also the shift
	// of the followers. A topic that grows keeps its index. If FixedStart is negative, index and
	// shift are random.
	FixedStart int
	Random     *rand.Rand // used when FixedStart is negative

	Improve  Improver             // may be nil
	Existing [][]cluster.BrokerID // the replicas of the partitions before First, for Improve
}

// Improver changes the replica lists of a topic's new partitions by the load and room of some brokers.
type Improver func(among []cluster.BrokerID, existing, lists [][]cluster.BrokerID)

// Place returns the replica lists of the partitions First, First+1, …. If any broker has a rack,
// all must have one, and the replicas are spread over the racks.
func (p *Placement) Place() ([][]cluster.BrokerID, error) {
	switch {
	case p.Partitions <= 0:
		return nil, refusal.New(kerr.InvalidPartitions, "Number of partitions must be larger than 0.")
	case p.Factor <= 0:
		return nil, refusal.New(kerr.InvalidReplicationFactor, "Replication factor must be larger than 0.")
	case int(p.Factor) > len(p.Brokers):
		return nil, refusal.New(kerr.InvalidReplicationFactor, "Replication factor: %d larger than available brokers: %d.", p.Factor, len(p.Brokers))
	}
	racks := map[cluster.BrokerID]string{}
	var ids []cluster.BrokerID
	for i := range p.Brokers {
		if b := &p.Brokers[i]; !slices.Contains(p.Cordoned, b.ID) {
			if ids = append(ids, b.ID); b.Rack != "" {
				racks[b.ID] = b.Rack
			}
		}
	}
	if int(p.Factor) > len(ids) {
		return nil, refusal.New(kerr.InvalidReplicationFactor,
			"Replication factor: %d larger than available brokers: %d. The brokers %v have all their log directories in cordoned.log.dirs.",
			p.Factor, len(ids), p.Cordoned)
	}
	slices.Sort(ids)
	if len(racks) != 0 && len(racks) < len(ids) {
		return nil, refusal.New(kerr.InvalidReplicationFactor, "Not all brokers have rack information for replica rack aware assignment.")
	}
	ids = p.responsive(ids, racks)
	lists := p.spread(alternate(ids, racks), racks)
	if p.Improve != nil {
		p.Improve(ids, p.Existing, lists)
	}
	return lists, nil
}

// responsive leaves out the unresponsive brokers, if that costs a partition neither a replica nor a rack. With
// a replica on such a broker, a new partition may take no records until the broker returns.
func (p *Placement) responsive(ids []cluster.BrokerID, racks map[cluster.BrokerID]string) []cluster.BrokerID {
	rest := slices.DeleteFunc(slices.Clone(ids), func(id cluster.BrokerID) bool { return slices.Contains(p.Unresponsive, id) })
	if len(rest) < int(p.Factor) || len(countRacks(rest, racks)) < min(int(p.Factor), len(countRacks(ids, racks))) {
		return ids
	}
	return rest
}

func (p *Placement) start(count int) (start, shift int) {
	if p.FixedStart >= 0 {
		return p.FixedStart, p.FixedStart
	}
	return p.Random.IntN(count), p.Random.IntN(count)
}

func replicaIndex(first, shift, j, count int) int {
	return (first + 1 + (shift+j)%(count-1)) % count
}

// alternate lists the brokers so that neighbours are on different racks: racks by name,
// round robin, brokers by id within each.
func alternate(ids []cluster.BrokerID, racks map[cluster.BrokerID]string) []cluster.BrokerID {
	byRack := map[string][]cluster.BrokerID{}
	var names []string
	for _, id := range ids {
		rack := racks[id]
		if byRack[rack] == nil {
			names = append(names, rack)
		}
		byRack[rack] = append(byRack[rack], id)
	}
	slices.Sort(names)
	var out []cluster.BrokerID
	for round := 0; len(out) < len(ids); round++ {
		for _, rack := range names {
			if round < len(byRack[rack]) {
				out = append(out, byRack[rack][round])
			}
		}
	}
	return out
}

// spread puts the replicas of a partition on different racks, as far as there are enough. Brokers
// without racks count as one rack.
func (p *Placement) spread(ids []cluster.BrokerID, racks map[cluster.BrokerID]string) [][]cluster.BrokerID {
	n := len(ids)
	rackCount := len(countRacks(ids, racks))
	start, shift := p.start(n)
	out := make([][]cluster.BrokerID, 0, p.Partitions)
	for number := int(p.First); number < int(p.First+p.Partitions); number++ {
		if number > 0 && number%n == 0 {
			shift++
		}
		first := (number + start) % n
		replicas := []cluster.BrokerID{ids[first]}
		j := 0
		for range int(p.Factor) - 1 {
			for {
				candidate := ids[replicaIndex(first, shift*rackCount, j, n)]
				j++
				usedRacks := countRacks(replicas, racks)
				newRack := usedRacks[racks[candidate]] == 0
				newBroker := !slices.Contains(replicas, candidate)
				if (newRack || len(usedRacks) == rackCount) && (newBroker || len(replicas) == n) {
					replicas = append(replicas, candidate)
					break
				}
			}
		}
		out = append(out, replicas)
	}
	return out
}

func countRacks(ids []cluster.BrokerID, racks map[cluster.BrokerID]string) map[string]int {
	out := map[string]int{}
	for _, id := range ids {
		out[racks[id]]++
	}
	return out
}

// AtRandom assigns the replicas of a new topic to live brokers that are not cordoned.
func AtRandom(brokers []cluster.Broker, cordoned, unresponsive []cluster.BrokerID, partitions int32, factor int16, improve Improver) (map[int32]cluster.Assignment, error) {
	placement := Placement{
		Brokers: brokers, Cordoned: cordoned, Unresponsive: unresponsive, Partitions: partitions, Factor: factor, Improve: improve,
		FixedStart: -1, Random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())),
	}
	lists, err := placement.Place()
	return Numbered(lists, 0), err
}

// Numbered assigns lists of replicas to the partitions from first on.
func Numbered(lists [][]cluster.BrokerID, first int32) map[int32]cluster.Assignment {
	out := make(map[int32]cluster.Assignment, len(lists))
	for i, replicas := range lists {
		out[first+int32(i)] = cluster.Assignment{Replicas: replicas}
	}
	return out
}

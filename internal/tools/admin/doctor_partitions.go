package admin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"understudy/internal/streaming/journal"
)

// partitionGroups are partitions that have the same problem.
type partitionGroups struct {
	undescribed, offline, waiting, refusing, lagging, single, fewerCopies, noSpare, moved []*Partition

	laggards     []int32       // the brokers whose replicas are lagging
	byDeadBroker map[int32]int // how many replicas it has
}

// refusesAcksAll applies the rule of the brokers, which require at most as many in-sync replicas as there are.
func (t *Topic) refusesAcksAll(p *Partition) bool {
	return len(p.InSync) < min(t.MinInSync, len(p.Replicas))
}

func (s *ClusterState) group() *partitionGroups {
	g := &partitionGroups{byDeadBroker: map[int32]int{}}
	for t := range s.Topics {
		topic := &s.Topics[t]
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			for _, id := range s.notRunning(p.Replicas) {
				g.byDeadBroker[id]++
			}
			switch {
			case p.Undescribed():
				g.undescribed = append(g.undescribed, p)
				continue
			case p.Leader < 0 && slices.ContainsFunc(p.InSync, s.Runs):
				g.waiting = append(g.waiting, p)
				continue
			case !s.Runs(p.Leader):
				g.offline = append(g.offline, p)
				continue
			case topic.refusesAcksAll(p):
				g.refusing = append(g.refusing, p)
			case p.Factor() < topic.MinInSync:
				g.fewerCopies = append(g.fewerCopies, p)
			case p.Factor() == 1:
				g.single = append(g.single, p)
			case p.Factor() == topic.MinInSync:
				g.noSpare = append(g.noSpare, p)
			}
			behind := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool {
				return !s.Runs(id) || slices.Contains(p.InSync, id) || slices.Contains(p.Adding, id)
			})
			if len(behind) > 0 {
				g.lagging = append(g.lagging, p)
				g.laggards = append(g.laggards, behind...)
			}
			if preferred := p.Replicas[0]; p.Leader != preferred && slices.Contains(p.InSync, preferred) {
				g.moved = append(g.moved, p)
			}
		}
	}
	return g
}

func (s *ClusterState) notRunning(ids []int32) (down []int32) {
	for _, id := range ids {
		if !s.Runs(id) {
			down = append(down, id)
		}
	}
	return down
}

// isUnresponsive reports whether a broker runs, although metadata may leave it out; see CheckUnresponsive.
func (s *ClusterState) isUnresponsive(id int32) bool {
	return slices.ContainsFunc(s.unresponsive, func(u journal.UnresponsiveBroker) bool { return int32(u.Broker) == id })
}

// bringBack says what to do about brokers that metadata leaves out, without a full stop.
func (s *ClusterState) bringBack(ids []int32) string {
	down := slices.DeleteFunc(slices.Clone(ids), s.isUnresponsive)
	silent := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return !s.isUnresponsive(id) })
	switch {
	case len(silent) == 0:
		return "Start " + BrokerList(down)
	case len(down) == 0:
		return "Make " + BrokerList(silent) + " answer again"
	}
	return "Start " + BrokerList(down) + ", make " + BrokerList(silent) + " answer again"
}

// brokersOf collects some brokers of each partition.
func brokersOf(partitions []*Partition, some func(*Partition) []int32) (ids []int32) {
	for _, p := range partitions {
		ids = append(ids, some(p)...)
	}
	return ids
}

func namesOf(partitions []*Partition) string {
	names := make([]string, len(partitions))
	for i, p := range partitions {
		names[i] = p.String()
	}
	return Some(names)
}

// DownRemedy is what to do about a broker that does not run, if other brokers have its records.
const DownRemedy = "Start it. " + journal.RemedyForCutOff + " If its disk is lost, start a broker with the same broker.id " +
	"and empty log.dirs: it copies the records from the others."

func (s *ClusterState) checkPartitions() Findings {
	var found Findings
	add := func(severity Severity, partitions []*Partition, problem, remedy string, command ...string) {
		if len(partitions) > 0 {
			found.add(severity, problem+": "+namesOf(partitions)+".", remedy, command...)
		}
	}
	g := s.group()
	found = s.checkLeaders(g)
	if damaged := s.Ends.damaged(); len(damaged) > 0 {
		found.add(Critical, "Partitions with damaged records, which consumers do not get: "+Some(damaged)+".",
			"If other brokers have the partition, the leader repairs it by itself. Otherwise the records are lost. "+
				"Of __consumer_offsets, groups may continue from an earlier offset; of __transaction_state, producers have to "+
				"start again. The log of the leader names the offsets.").Kind = RecordsLost
	}
	catchUp := "Wait until the replicas have caught up."
	if down := brokersOf(g.refusing, func(p *Partition) []int32 { return s.notRunning(p.Replicas) }); len(down) > 0 {
		catchUp = s.bringBack(down) + ", and wait until the replicas have caught up."
	}
	makeRoom := ""
	if slices.ContainsFunc(s.unresponsive, func(u journal.UnresponsiveBroker) bool { return u.Full }) {
		makeRoom = "Make room: replicas on a full disk stay out of sync. "
	}
	add(Critical, g.refusing, "Partitions that refuse writes with acks=all, because fewer replicas than min.insync.replicas are in sync", makeRoom+catchUp)
	lastInSync := brokersOf(slices.Concat(g.offline, g.waiting), func(p *Partition) []int32 { return p.InSync })
	for _, id := range slices.Sorted(maps.Keys(g.byDeadBroker)) {
		if s.isUnresponsive(id) {
			continue
		}
		remedy := DownRemedy
		if slices.Contains(lastInSync, id) {
			remedy = "Start it with its own disk: it may have records that no other broker has. " + journal.RemedyForCutOff
		}
		found.add(Warning, fmt.Sprintf("Broker %d is down. Its replicas: %d.", id, g.byDeadBroker[id]), remedy).Kind = BrokerDown
	}
	add(Warning, g.lagging, "Partitions with replicas that are not in sync, although their brokers run",
		makeRoom+"If "+BrokerList(g.laggards)+" started recently, wait. Otherwise look for errors of disk and network in the log.")
	add(Warning, g.fewerCopies, "Partitions that acknowledge records with fewer copies than min.insync.replicas, "+
		"because they do not have so many replicas", "Add replicas with kafka-reassign-partitions.")
	if len(g.noSpare) > 0 {
		p := g.noSpare[0]
		add(Warning, g.noSpare, "Partitions that refuse writes with acks=all when one broker stops, "+
			"because min.insync.replicas is their number of replicas",
			"Add a replica with kafka-reassign-partitions. Or lower the minimum of each topic, so that fewer copies are enough:",
			fmt.Sprintf("kafka-configs --bootstrap-server %s --alter --topic %s --add-config min.insync.replicas=%d",
				s.bootstrap(), p.Topic, p.Factor()-1))
	}
	if len(s.Brokers) > 1 {
		add(Warning, g.single, "Partitions with one replica, whose records are lost with the disk of one broker",
			"Add replicas with kafka-reassign-partitions. For new topics, set default.replication.factor=3 in server.properties.")
	}
	add(Note, g.moved, "Partitions that their preferred broker does not lead, which may load brokers unevenly", "Elect the preferred leaders:",
		"kafka-leader-election --bootstrap-server "+s.bootstrap()+" --election-type preferred --all-topic-partitions")
	return append(found, s.checkCoordinators(slices.Collect(maps.Keys(g.byDeadBroker)))...)
}

// checkLeaders finds the partitions without a leader.
func (s *ClusterState) checkLeaders(g *partitionGroups) Findings {
	var found Findings
	add := func(partitions []*Partition, remedy string) {
		f := found.add(Critical, "Partitions without a leader, which clients can neither write nor read: "+namesOf(partitions)+".", remedy)
		p := partitions[0]
		f.Kind = NoLeader
		f.LastResort = fmt.Sprintf("Only if these disks are lost: this elects a leader of %v that may lack acknowledged records.", p)
		f.LastResortCommand = fmt.Sprintf("kafka-leader-election --bootstrap-server %s --election-type unclean --topic %s --partition %d",
			s.bootstrap(), p.Topic, p.Partition)
	}
	if len(g.undescribed) > 0 {
		found.add(Critical, "Partitions that have never had a leader, so that clients do not see them: "+namesOf(g.undescribed)+".",
			"Start their brokers. This names them:",
			fmt.Sprintf("understudy znode --cluster %s get /brokers/topics/%s", s.bootstrap(), g.undescribed[0].Topic)).Kind = NoLeader
	}
	if len(g.offline) > 0 {
		latest := brokersOf(g.offline, func(p *Partition) []int32 { return p.InSync })
		if len(latest) == 0 { // Apache's brokers do not always name them
			latest = brokersOf(g.offline, func(p *Partition) []int32 { return p.Replicas })
		}
		add(g.offline, "Start one that has the latest records: "+BrokerList(latest)+".")
	}
	if len(g.waiting) > 0 {
		back := BrokerList(slices.DeleteFunc(brokersOf(g.waiting, func(p *Partition) []int32 { return p.InSync }), func(id int32) bool {
			return !s.Runs(id)
		}))
		remedy := "The last in-sync replicas run (" + back + "), but may lack records. If they have just started, wait. " +
			"If they run with other disks or log.dirs than before, start them with their own."
		if down := brokersOf(g.waiting, func(p *Partition) []int32 { return s.notRunning(p.Replicas) }); len(down) > 0 {
			remedy = s.bringBack(down) + ". " + remedy
		}
		add(g.waiting, remedy)
		s.adviseOnMovedRecords(&found[len(found)-1], g.waiting[0])
	}
	return found
}

// adviseOnMovedRecords adds to the finding about a partition without a leader where its records may have moved.
func (s *ClusterState) adviseOnMovedRecords(finding *Finding, p *Partition) {
	var assigned, unassigned []int32
	for _, f := range s.largerCopies(p) {
		if s.assigns(&f) {
			assigned = append(assigned, f.broker)
		} else {
			unassigned = append(unassigned, f.broker)
		}
	}
	switch {
	case len(unassigned) > 0:
		finding.Remedy = fmt.Sprintf("More of %v is on %s, unassigned. If ZooKeeper was restored, repeat the reassignments since the backup, "+
			"and run doctor again. Otherwise: ", p, BrokerList(unassigned)) + finding.Remedy
	case len(assigned) > 0:
		finding.LastResort = fmt.Sprintf("More of %v is on %s. If it has moved there since a restored backup, this election finds its records. "+
			"Otherwise run it only if the disks are lost: the leader may lack acknowledged records.", p, BrokerList(assigned))
	}
}

// coordinatorTopics are the topics in which coordinators keep their state.
var coordinatorTopics = []struct {
	name, factorKey, client string
	absent                  Severity // many clusters never have a transaction
}{
	{"__consumer_offsets", "offsets.topic.replication.factor", "consumer group", Critical},
	{"__transaction_state", "transaction.state.log.replication.factor", "transactional producer", Note},
}

// checkCoordinators finds out whether groups and transactions can work. down are the brokers that have replicas and do
// not run.
func (s *ClusterState) checkCoordinators(down []int32) Findings {
	var found Findings
	for _, internal := range coordinatorTopics {
		if topic := s.Topic(internal.name); topic != nil {
			failing := 0
			for i := range topic.Partitions {
				if p := &topic.Partitions[i]; !s.Runs(p.Leader) || topic.refusesAcksAll(p) {
					failing++
				}
			}
			if failing > 0 {
				found.add(Critical, fmt.Sprintf("No %s can work whose state is in one of the partitions of %s that take no writes: %d of %d.",
					internal.client, internal.name, failing, len(topic.Partitions)), "Bring back the brokers that have these partitions.")
			}
			continue
		}
		if !s.Sight.Whole() || slices.ContainsFunc(s.folders, func(f folder) bool { return f.topic == internal.name }) {
			continue // the user may not see the topic
		}
		needed := 0 // any broker can create the topic, with its own setting
		for _, settings := range s.Settings {
			setting := settings[internal.factorKey]
			if factor, _ := strconv.Atoi(setting.MaybeValue()); needed == 0 || factor < needed {
				needed = factor
			}
		}
		running := len(s.Brokers)
		if closed := s.cordoned(); needed <= running && needed > running-len(closed) {
			found.add(internal.absent, fmt.Sprintf("No %s can work: %s cannot be created, because %s is %d, and no new replicas go to %s.",
				internal.client, internal.name, internal.factorKey, needed, BrokerList(closed)),
				fmt.Sprintf("Add a broker, or set %s=%d in server.properties and restart. Or open a broker again:",
					internal.factorKey, max(running-len(closed), 1)),
				fmt.Sprintf("understudy config unset --cluster %s broker/%d %s", s.bootstrap(), closed[0], CordonedLogDirs))
		}
		remedy := fmt.Sprintf("Run %d brokers. If the cluster is to stay as it is, set %s=%d in server.properties, and restart.",
			needed, internal.factorKey, running)
		if needed <= running+len(down) {
			remedy = s.bringBack(down) + "."
		}
		// A note about transactions would only distract from the brokers that are down.
		if needed > running && (internal.absent < Note || needed > running+len(down)) {
			found.add(internal.absent, fmt.Sprintf("No %s can work: %s cannot be created, because %s is %d. Running brokers: %d.",
				internal.client, internal.name, internal.factorKey, needed, running), remedy)
		}
	}
	return found
}

// cordoned returns the running brokers all of whose log directories are closed to new replicas.
func (s *ClusterState) cordoned() (ids []int32) {
	cordons := cordonsOf(s.Settings)
	for _, id := range s.Brokers {
		dirs := entriesOf(s.Settings[id]["log.dirs"])
		if len(dirs) == 0 {
			dirs = entriesOf(s.Settings[id]["log.dir"])
		}
		if len(cordons[id]) > 0 && !slices.ContainsFunc(dirs, func(dir string) bool { return !cordons.Has(id, dir) }) {
			ids = append(ids, id)
		}
	}
	return ids
}

// LostByElections returns the partitions on a broker of which a recent election may have lost records.
func (s *ClusterState) LostByElections(broker int32) (names []string) {
	for _, topic := range s.Topics {
		for _, p := range topic.Partitions {
			if slices.Contains(p.Replicas, broker) && slices.ContainsFunc(s.lossyElections, func(e journal.Event) bool {
				return e.Change.Partitions[p.Topic].Contains(p.Partition)
			}) {
				names = append(names, p.String())
			}
		}
	}
	return names
}

// checkLimits names the limits that a command has left behind because it ended before its moves. A topic whose replicas
// are all limited (*) was meant to be so.
func (s *ClusterState) checkLimits() (found Findings) {
	var limited []string
	for _, topic := range s.Topics {
		if slices.ContainsFunc(topic.Partitions, func(p Partition) bool { return p.Moves() }) {
			return nil
		}
		if slices.ContainsFunc(replicaLists, func(key string) bool { return topic.Settings[key] != "" && topic.Settings[key] != "*" }) {
			limited = append(limited, topic.Name)
		}
	}
	if len(limited) > 0 {
		found.add(Note, "No partition moves, but these topics still have the limits of moves, which slow down replicas that catch up: "+Some(limited)+".",
			"Remove the limits:\nunderstudy partition wait --cluster "+s.bootstrap())
	}
	return found
}

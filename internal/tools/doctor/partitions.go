package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// partitionGroups are partitions that have the same problem.
type partitionGroups struct {
	undescribed, offline, waiting, stranded, refusing, lagging, single, fewerCopies, noSpare, moved []*admin.Partition

	laggards     []int32       // the brokers whose replicas are lagging, or their sick leaders
	byDeadBroker map[int32]int // how many replicas it has
}

func group(s *admin.ClusterState) *partitionGroups {
	g := &partitionGroups{byDeadBroker: map[int32]int{}}
	for t := range s.Topics {
		topic := &s.Topics[t]
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			for _, id := range s.NotRunning(p.Replicas) {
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
			case s.Replaced(p.Leader) != nil:
				g.stranded = append(g.stranded, p)
				continue
			case topic.RefusesAcksAll(p):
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
				if s.IsSick(p.Leader) { // its followers are not to blame
					behind = []int32{p.Leader}
				}
				g.laggards = append(g.laggards, behind...)
			}
			if preferred := p.Replicas[0]; p.Leader != preferred && slices.Contains(p.InSync, preferred) && !s.IsSick(preferred) {
				g.moved = append(g.moved, p)
			}
		}
	}
	return g
}

// bringBack says what to do about brokers that are down or unresponsive, without a full stop.
func bringBack(s *admin.ClusterState, ids []int32) string {
	down := slices.DeleteFunc(slices.Clone(ids), s.IsUnresponsive)
	silent := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return !s.IsUnresponsive(id) })
	switch {
	case len(silent) == 0:
		return "Start " + admin.BrokerList(down)
	case len(down) == 0:
		return "Make " + admin.BrokerList(silent) + " answer again"
	}
	return "Start " + admin.BrokerList(down) + ", make " + admin.BrokerList(silent) + " answer again"
}

// cannotCatchUp returns the brokers that are down, are silent, or have a disk that hangs. Metadata may still list them.
func cannotCatchUp(s *admin.ClusterState, ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return s.Runs(id) && s.Replaced(id) == nil })
}

// lagRemedy says what to do about running brokers whose replicas are not in sync.
func lagRemedy(s *admin.ClusterState, laggards []int32) string {
	if len(cannotCatchUp(s, laggards)) == len(laggards) {
		return bringBack(s, laggards) + "."
	}
	var remedies []string
	if sick := slices.DeleteFunc(slices.Clone(laggards), func(id int32) bool { return !s.IsSick(id) }); len(sick) > 0 {
		remedies = append(remedies, "End the sickness of "+admin.BrokerList(sick)+". The replicas then catch up by themselves.")
	}
	if others := slices.DeleteFunc(slices.Clone(laggards), s.IsSick); len(others) > 0 {
		remedies = append(remedies, "If "+admin.BrokerList(others)+" started recently, wait. Otherwise look for errors of disk and network in the log.")
	}
	return strings.Join(remedies, " ")
}

// brokersOf collects some brokers of each partition.
func brokersOf(partitions []*admin.Partition, some func(*admin.Partition) []int32) (ids []int32) {
	for _, p := range partitions {
		ids = append(ids, some(p)...)
	}
	return ids
}

func namesOf(partitions []*admin.Partition) string {
	names := make([]string, len(partitions))
	for i, p := range partitions {
		names[i] = p.String()
	}
	return admin.Some(names)
}

// DownRemedy is what to do about a broker that does not run, if other brokers have its records.
const DownRemedy = "Start it. " + journal.RemedyForCutOff + " If its disk is lost, start a broker with the same broker.id " +
	"and empty log.dirs: it copies the records from the others."

func checkPartitions(s *admin.ClusterState) Findings {
	var found Findings
	add := func(severity Severity, partitions []*admin.Partition, problem, remedy string, command ...string) {
		if len(partitions) > 0 {
			found.add(severity, problem+": "+namesOf(partitions)+".", remedy, command...)
		}
	}
	g := group(s)
	found = checkLeaders(s, g)
	if s.Ends != nil && len(s.Ends.Damaged) > 0 {
		found.add(Critical, "Partitions with damaged records, which consumers do not get: "+admin.Some(s.Ends.Damaged)+".",
			"If other brokers have the partition, the leader repairs it by itself. Otherwise the records are lost. "+
				"Of __consumer_offsets, groups may continue from an earlier offset; of __transaction_state, producers have to "+
				"start again. The log of the leader names the offsets. "+gapRemedy).Kind = RecordsLost
	}
	add(Critical, g.stranded, "Partitions that still have an unresponsive leader, which clients may be unable to use",
		bringBack(s, brokersOf(g.stranded, func(p *admin.Partition) []int32 { return []int32{p.Leader} }))+
			". Only an in-sync replica takes over by itself, and only if that leader and the controller are understudy's. "+
			"If its followers lack records with acks=1, it is replaced when its session ends; a kill would lose those records.")
	catchUp := "Wait until the replicas have caught up."
	if down := brokersOf(g.refusing, func(p *admin.Partition) []int32 { return cannotCatchUp(s, p.Replicas) }); len(down) > 0 {
		catchUp = bringBack(s, down) + ", and wait until the replicas have caught up."
	}
	makeRoom := ""
	if slices.ContainsFunc(s.Unresponsive, func(u journal.UnresponsiveBroker) bool { return u.Full }) {
		makeRoom = "Make room: replicas on a full disk stay out of sync. "
		// The high watermark stands still below min.insync.replicas, and retention ends there.
		catchUp += " Retention may keep the newest segments of these partitions until then. If nothing else makes room, " +
			"lower the topic's min.insync.replicas until the disk has room. New records have fewer copies during that time."
	}
	add(Critical, g.refusing, "Partitions that refuse writes with acks=all, because fewer replicas than min.insync.replicas are in sync", makeRoom+catchUp)
	lastInSync := brokersOf(slices.Concat(g.offline, g.waiting), func(p *admin.Partition) []int32 { return p.InSync })
	for _, id := range slices.Sorted(maps.Keys(g.byDeadBroker)) {
		if s.IsUnresponsive(id) {
			continue
		}
		remedy := DownRemedy
		if slices.Contains(lastInSync, id) {
			remedy = "Start it with its own disk: it may have records that no other broker has. " + journal.RemedyForCutOff
		}
		found.add(Warning, fmt.Sprintf("Broker %d is down. Its replicas: %d.", id, g.byDeadBroker[id]), remedy).Kind = BrokerDown
	}
	add(Warning, g.lagging, "Under-replicated partitions, although their brokers run", makeRoom+lagRemedy(s, g.laggards))
	add(Warning, g.fewerCopies, "Partitions that acknowledge records with fewer copies than min.insync.replicas, "+
		"because they do not have so many replicas", addReplicas)
	if len(g.noSpare) > 0 {
		p := g.noSpare[0]
		add(Warning, g.noSpare, "Partitions that refuse writes with acks=all when one broker stops, "+
			"because min.insync.replicas is their number of replicas",
			addReplicas+" Or lower the minimum of each topic, so that fewer copies are enough:",
			fmt.Sprintf("%s --alter --topic %s --add-config min.insync.replicas=%d",
				tool(s, "kafka-configs"), shellWord(p.Topic), p.Factor()-1))
	}
	if len(s.Brokers) > 1 {
		add(Warning, g.single, "Partitions with one replica, whose records are lost with the disk of one broker",
			addReplicas+" For new topics, set default.replication.factor=3 in server.properties.")
	}
	add(Note, g.moved, "Partitions that their preferred broker does not lead, which may load brokers unevenly", "Elect the preferred leaders:",
		tool(s, "kafka-leader-election")+" --election-type preferred --all-topic-partitions")
	return append(found, checkCoordinators(s, slices.Collect(maps.Keys(g.byDeadBroker)))...)
}

const addReplicas = `Add replicas with "understudy cluster balance TOPIC --replicas N".`

// checkLeaders finds the partitions without a leader.
func checkLeaders(s *admin.ClusterState, g *partitionGroups) Findings {
	var found Findings
	add := func(partitions []*admin.Partition, remedy string) {
		f := found.add(Critical, "Partitions without a leader, which clients can neither write nor read: "+namesOf(partitions)+".", remedy)
		f.Kind = NoLeader
		at := slices.IndexFunc(partitions, func(p *admin.Partition) bool { return len(p.Replicas) > 1 || slices.ContainsFunc(p.Replicas, s.Runs) })
		if at < 0 { // there is no replica to elect
			f.Remedy += " If its disk is lost, so are these records: start a broker with the same broker.id and empty log.dirs, and run doctor again."
			return
		}
		p := partitions[at]
		f.LastResort = fmt.Sprintf("Only if these disks are lost, or have lost records in a power failure: this unclean election gives %v a leader that may lack acknowledged records.", p)
		if len(partitions) > 1 {
			f.LastResort += " If that holds for every partition without a leader, give --all-topic-partitions in place of --topic and --partition."
		}
		f.LastResortCommand = fmt.Sprintf("%s --election-type unclean --topic %s --partition %d",
			tool(s, "kafka-leader-election"), shellWord(p.Topic), p.Partition)
	}
	if len(g.undescribed) > 0 {
		found.add(Critical, "Partitions that have never had a leader, so that clients do not see them: "+namesOf(g.undescribed)+".",
			"Start their brokers. This names them:",
			fmt.Sprintf("understudy znode --cluster %s get /brokers/topics/%s", bootstrap(s), shellWord(g.undescribed[0].Topic))).Kind = NoLeader
	}
	if len(g.offline) > 0 {
		latest := brokersOf(g.offline, func(p *admin.Partition) []int32 { return p.InSync })
		if len(latest) == 0 { // Apache's brokers do not always name them
			latest = brokersOf(g.offline, func(p *admin.Partition) []int32 { return p.Replicas })
		}
		add(g.offline, "Start one that has the latest records: "+admin.BrokerList(latest)+".")
	}
	if len(g.waiting) > 0 {
		back := admin.BrokerList(slices.DeleteFunc(brokersOf(g.waiting, func(p *admin.Partition) []int32 { return p.InSync }), func(id int32) bool {
			return !s.Runs(id)
		}))
		remedy := "The last in-sync replicas run (" + back + "), but may lack records. If they have just started, wait. " +
			"If they run with other disks or log.dirs than before, start them with their own. If their disks were full, make room and restart them."
		if down := brokersOf(g.waiting, func(p *admin.Partition) []int32 { return s.NotRunning(p.Replicas) }); len(down) > 0 {
			remedy = bringBack(s, down) + ". " + remedy
		}
		add(g.waiting, remedy)
		adviseOnMovedRecords(s, &found[len(found)-1], g.waiting[0])
	}
	return found
}

// adviseOnMovedRecords adds to the finding about a partition without a leader where its records may have moved.
func adviseOnMovedRecords(s *admin.ClusterState, finding *Finding, p *admin.Partition) {
	var assigned, unassigned []int32
	for _, f := range largerCopies(s, p) {
		if s.Assigns(&f) {
			assigned = append(assigned, f.Broker)
		} else {
			unassigned = append(unassigned, f.Broker)
		}
	}
	switch {
	case len(unassigned) > 0:
		finding.Remedy = fmt.Sprintf("More of %v is on %s, unassigned. If ZooKeeper was restored, repeat the reassignments since the backup. "+
			"If not, add %[2]s to its replicas. Then run doctor again. If that does not help: ", p, admin.BrokerList(unassigned)) + finding.Remedy
	case len(assigned) > 0 && p.Moves():
		finding.LastResort = fmt.Sprintf("More of %v is on %s. If it has moved there since a restored backup, this unclean election finds its records. "+
			"Otherwise run it only if the disks are lost: the leader may lack acknowledged records.", p, admin.BrokerList(assigned))
	}
}

// coordinatorTopics are the topics in which coordinators keep their state.
var coordinatorTopics = []struct {
	name, factorKey, client string
	absent                  Severity // many clusters never have a transaction
}{
	{cluster.OffsetsTopic, "offsets.topic.replication.factor", "consumer group", Critical},
	{cluster.TransactionsTopic, "transaction.state.log.replication.factor", "transactional producer", Note},
}

// checkCoordinators finds out whether groups and transactions can work. down are the brokers that have replicas and do
// not run.
func checkCoordinators(s *admin.ClusterState, down []int32) Findings {
	var found Findings
	for _, internal := range coordinatorTopics {
		if topic := s.Topic(internal.name); topic != nil {
			failing := 0
			for i := range topic.Partitions {
				if p := &topic.Partitions[i]; !s.Runs(p.Leader) || topic.RefusesAcksAll(p) {
					failing++
				}
			}
			if failing > 0 {
				found.add(Critical, fmt.Sprintf("No %s can work whose state is in one of the partitions of %s that take no writes: %d of %d.",
					internal.client, internal.name, failing, len(topic.Partitions)), "Bring back the brokers that have these partitions.")
			}
			continue
		}
		if !s.Sight.Whole() {
			continue // the user may not see the topic
		}
		if slices.ContainsFunc(s.Folders, func(f admin.Folder) bool { return f.Topic == internal.name }) {
			found.add(Warning, fmt.Sprintf("%s does not exist, but brokers have its folders. Every %s needs that topic.", internal.name, internal.client),
				"After a restore or a loss of ZooKeeper, clients cannot create it. Create it with cleanup.policy=compact, and with "+
					"its old partitions and brokers (kafka-topics --replica-assignment).")
			continue
		}
		needed := 0 // any broker can create the topic, with its own setting
		for _, settings := range s.Settings {
			setting := settings[internal.factorKey]
			if factor, _ := strconv.Atoi(setting.MaybeValue()); needed == 0 || factor < needed {
				needed = factor
			}
		}
		// Metadata leave out a silent broker, but it gets replicas if the others are too few.
		running := len(s.Brokers)
		for _, found := range s.Unresponsive {
			if !s.Runs(int32(found.Broker)) {
				running++
			}
		}
		if closed := s.Cordoned(); needed <= running && needed > running-len(closed) {
			found.add(internal.absent, fmt.Sprintf("No %s can work: %s cannot be created, because %s is %d, and no new replicas go to %s.",
				internal.client, internal.name, internal.factorKey, needed, admin.BrokerList(closed)),
				fmt.Sprintf("Add a broker, or set %s=%d in server.properties and restart. Or open a broker again:",
					internal.factorKey, max(running-len(closed), 1)),
				fmt.Sprintf("understudy config unset --cluster %s broker/%d %s", bootstrap(s), closed[0], admin.CordonedLogDirs))
		}
		remedy := fmt.Sprintf("Run %d brokers. If the cluster is to stay as it is, set %s=%d in server.properties, and restart.",
			needed, internal.factorKey, running)
		if needed <= running+len(down) {
			remedy = bringBack(s, down) + "."
		}
		// A note about transactions would only distract from the brokers that are down.
		if needed > running && (internal.absent < Note || needed > running+len(down)) {
			found.add(internal.absent, fmt.Sprintf("No %s can work: %s cannot be created, because %s is %d. Running brokers: %d.",
				internal.client, internal.name, internal.factorKey, needed, running), remedy)
		}
	}
	return found
}

// checkLimits names the limits that a command has left behind because it ended before its moves. A topic whose replicas
// are all limited (*) was meant to be so.
func checkLimits(s *admin.ClusterState) (found Findings) {
	var limited []string
	for _, topic := range s.Topics {
		if slices.ContainsFunc(topic.Partitions, func(p admin.Partition) bool { return p.Moves() }) {
			return nil
		}
		if slices.ContainsFunc(admin.ReplicaLists, func(key string) bool { return topic.Settings[key] != "" && topic.Settings[key] != "*" }) {
			limited = append(limited, topic.Name)
		}
	}
	if len(limited) > 0 {
		found.add(Note, "No partition moves, but these topics still have the limits of moves, which slow down replicas that catch up: "+admin.Some(limited)+".",
			"Remove the limits:", "understudy partition wait --cluster "+bootstrap(s))
	}
	return found
}

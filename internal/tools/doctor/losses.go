package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// keptRecords says what a broker does with the records that its leader lacks.
const keptRecords = "understudy keeps them when it starts, and doctor then names their folder. " +
	"Apache Kafka deletes them, so copy its folders first."

// CheckElection describes an election that has or may have lost records.
func CheckElection(s *admin.ClusterState, at time.Time, change journal.Change) Finding {
	subject := "--last" // the names did not fit into the journal
	if len(change.Partitions) > 0 {
		subject = slices.Min(slices.Collect(maps.Keys(change.Partitions)))
	}
	return Finding{
		Severity: Warning, Kind: RecordsLost,
		Problem: fmt.Sprintf("The election at %s may have lost acknowledged records of %s.", admin.TimeText(at), journal.Names([]journal.Change{change})),
		Remedy: "A broker that was in sync before may still have them. " + keptRecords +
			" Otherwise let the producers send again what they wrote before that time. This tells what happened:",
		Command: "understudy explain --cluster " + bootstrap(s) + " " + shellWord(subject),
	}
}

func checkElections(s *admin.ClusterState) Findings {
	var found Findings
	for _, loss := range s.LossyElections {
		found = append(found, CheckElection(s, loss.Wave.At, loss.Change))
	}
	type absence struct {
		wave   *journal.Wave
		broker cluster.BrokerID
	}
	var absences []absence
	missed := map[absence][]string{} // a wave has one election for each order of replicas
	for _, election := range s.PartialElections {
		for _, replica := range election.Change.Replicas {
			a, names := absence{election.Wave, replica.Broker}, stillMissing(s, &election.Change, replica)
			if len(names) > 0 && len(missed[a]) == 0 {
				absences = append(absences, a)
			}
			missed[a] = append(missed[a], names...)
		}
	}
	for _, a := range absences {
		found.add(Warning, fmt.Sprintf("The election at %s took place without broker %d. If the other replicas had lost power, "+
			"it may have the only copy of acknowledged records of %s.", admin.TimeText(a.wave.At), a.broker, admin.Some(missed[a])),
			"Start it with its own disk, unless it has been in sync since. "+keptRecords).Kind = RecordsLost
	}
	return found
}

// MissedElections returns the partitions whose elections could not ask a broker, which has not returned to them.
func MissedElections(s *admin.ClusterState, broker int32) (names []string) {
	for _, election := range s.PartialElections {
		for _, replica := range election.Change.Replicas {
			if int32(replica.Broker) == broker {
				names = append(names, stillMissing(s, &election.Change, replica)...)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// missedElection reports whether an election could not ask a replica.
func missedElection(replica journal.Replica) bool {
	return replica.Candidacy != journal.LogUnknown && replica.Candidacy != journal.Behind
}

// stillMissing returns the partitions of an election whose replica could not be asked then, and is not in sync now.
// A replica that has moved away counts until its broker runs: then checkFolders sees its folder.
func stillMissing(s *admin.ClusterState, change *journal.Change, replica journal.Replica) (names []string) {
	if !missedElection(replica) {
		return nil
	}
	id := int32(replica.Broker)
	for _, topic := range s.Topics {
		for _, p := range topic.Partitions {
			if change.Partitions[p.Topic].Contains(p.Partition) && !slices.Contains(p.InSync, id) &&
				(slices.Contains(p.Replicas, id) || !s.Runs(id)) {
				names = append(names, p.String())
			}
		}
	}
	return names
}

// checkTruncations lists the records that replicas had, and that their partitions no longer have.
func checkTruncations(s *admin.ClusterState) Findings {
	var found Findings
	var removed removals
	for _, f := range s.Folders {
		if s.Topic(f.Topic) == nil { // deleted, or the user may not see it
			continue
		}
		name := fmt.Sprintf("%s-%d", f.Topic, f.Partition)
		for _, t := range f.Truncations {
			at := time.UnixMilli(t.TimeMs)
			lost := func(problem, remedy string, command ...string) {
				one := found.add(Warning, problem, remedy, command...)
				one.Kind, one.Topic = RecordsLost, f.Topic
			}
			afterLoss := lostByElection(s, &f, at)
			switch {
			case t.Obstacle != "":
				if s.Assigns(&f) && !slices.Contains(s.Topic(f.Topic).Partitions[f.Partition].InSync, f.Broker) {
					lost(fmt.Sprintf("Broker %d cannot get in sync with %s: it has %s, which the leader lacks and which may have been "+
						"acknowledged. It has to keep a copy of them, but %s.", f.Broker, name, offsetsText(t), t.Obstacle),
						"Make room on that disk, or move the replica to another log directory; the broker then continues by itself. "+
							"Or stop the broker, move "+f.Path+" off the disk, and start the broker: that folder is then the copy.")
				}
			case t.Path != "" || t.DoubtfulPath != "" && afterLoss:
				are, path, until := "may be", cmp.Or(t.Path, t.DoubtfulPath), ""
				if t.From < t.Committed {
					are = "are"
				}
				if t.Path == "" {
					until = " for a week"
				}
				lost(fmt.Sprintf("Acknowledged records of %s %s lost: broker %d removed %s at %s, because the leader lacks them.",
					name, are, f.Broker, offsetsText(t), admin.TimeText(at)),
					"The broker has kept them in "+path+until+". "+sendAgain+", then delete that folder. "+
						"If the replica moves away, the folder goes into one that ends with -stray. "+
						dumpRemedy,
					dumpCommand(path))
			case t.Remote:
				lost(fmt.Sprintf("Acknowledged records of %s are lost: broker %d removed %s at %s, because the leader lacks them.",
					name, f.Broker, offsetsText(t), admin.TimeText(at)),
					"Tiered storage keeps them until their retention ends, in the objects from before that time whose names begin with "+
						"these offsets. Download those that end with .log. Without compression and encryption, kafka-dump-log reads them.")
			case s.At.Sub(at) > journal.Recent:
			case t.GivenUp:
				lost(fmt.Sprintf("Acknowledged records of %s are lost: broker %d gave up %s at %s, because their files were missing, "+
					"and no running replica had them.", name, f.Broker, offsetsText(t), admin.TimeText(at)),
					"A replica that was down then may still have them: let it lead, and read them. Otherwise let the producers send them again. "+
						"If the topic was compacted under another program, the gap may be its cleaner's work.")
			case t.From < t.Committed:
				lost(fmt.Sprintf("Acknowledged records of %s are or may be lost: broker %d began to lead at %s without %s.",
					name, f.Broker, admin.TimeText(at), offsetsText(t)),
					"If the broker runs with another disk or other log.dirs than before, stop it and the producers, and start it with its "+
						"own. Otherwise let the producers send the records again.")
			case afterLoss:
				lost(fmt.Sprintf("Acknowledged records of %s may be lost: broker %d removed %s at %s, and kept no copy.",
					name, f.Broker, offsetsText(t), admin.TimeText(at)), "Let the producers send the records again.")
			default:
				removed.add(s, &f, t)
			}
		}
	}
	return slices.Concat(found, checkStrays(s), removed.notes())
}

// removals groups, by cause, the truncations without evidence that an acknowledged record is lost.
type removals struct{ inFlight, keptAside, uncommitted []string }

func (r *removals) add(s *admin.ClusterState, f *admin.Folder, t cluster.Truncation) {
	at := time.UnixMilli(t.TimeMs)
	where := fmt.Sprintf("broker %d, %s", f.Broker, admin.TimeText(at))
	if t.DoubtfulPath != "" {
		where += ", kept for a week in " + t.DoubtfulPath
	}
	records := fmt.Sprintf("%s of %s-%d (%s)", offsetsText(t), f.Topic, f.Partition, where)
	// A handover says nothing of what a start has taken out, and such a folder cannot be told from a follower's.
	mayBeOfAStart := t.DoubtfulPath != "" && t.Committed == t.From
	switch tp := (cluster.TopicPartition{Topic: f.Topic, Partition: f.Partition}); {
	case mayBeOfAStart:
		r.keptAside = append(r.keptAside, records)
	case journal.HandedOver(s.Waves, tp, cluster.BrokerID(f.Broker), at):
		r.inFlight = append(r.inFlight, records)
	default:
		r.uncommitted = append(r.uncommitted, records)
	}
}

// notes returns one note for each cause.
func (r *removals) notes() (found Findings) {
	if len(r.inFlight) > 0 {
		found.add(Note, "Records were in flight at a planned handover: "+admin.Some(r.inFlight)+".",
			"Nothing to do: none was acknowledged, so producers send them again, except with acks=0.")
	}
	if len(r.keptAside) > 0 {
		found.add(Note, "Replicas have removed records that a new leader did not have, or that a start could not use: "+strings.Join(r.keptAside, ", ")+".",
			"Whether any was acknowledged is not known. If their producers use acks=1 or 0, they may be lost. Producers with acks=all "+
				"repeat what was not acknowledged. What a start could not use, a broker copies again if another replica has it.").Kind = RecordsLost
	}
	if len(r.uncommitted) > 0 {
		// A replica learns late what is committed, so after a loss it cannot exclude acks=all either.
		found.add(Note, "Replicas have removed records that a new leader did not have: "+admin.Some(r.uncommitted)+".",
			"Whether any was acknowledged is not known. If their producers use acks=1 or 0, they may be lost. "+
				"Producers with acks=all send them again, unless the election has lost acknowledged records or was not recorded.").Kind = RecordsLost
	}
	return found
}

// sendAgain begins the advice for records that a leader lacked. Most were never acknowledged.
const sendAgain = "Producers may have repeated them, so send again only those that the partition lacks"

func checkStrays(s *admin.ClusterState) (found Findings) {
	for _, kept := range s.Strays {
		if s.MayHide(kept.Partition.Topic) {
			continue
		}
		one := found.add(Warning, fmt.Sprintf("Acknowledged records of %s are or may be lost: the leader lacked them, and the replica "+
			"of broker %d has moved away since.", kept.Partition, kept.Broker),
			"The broker has kept them in "+kept.Path+". "+sendAgain+", then delete that folder. "+
				dumpRemedy, dumpCommand(kept.Path))
		one.Kind, one.Topic = RecordsLost, kept.Partition.Topic
	}
	return found
}

// lostByElection reports whether an election before a time has or may have lost records of a folder's partition.
func lostByElection(s *admin.ClusterState, f *admin.Folder, before time.Time) bool {
	return slices.ContainsFunc(s.LossyElections, func(e journal.Event) bool {
		return e.Change.Partitions[f.Topic].Contains(f.Partition) && e.Wave.At.Before(before)
	})
}

// electedWithout reports whether an election of a folder's partition could not ask the folder's broker.
func electedWithout(s *admin.ClusterState, f *admin.Folder) bool {
	missed := func(r journal.Replica) bool { return int32(r.Broker) == f.Broker && missedElection(r) }
	return slices.ContainsFunc(s.PartialElections, func(e journal.Event) bool {
		return e.Change.Partitions[f.Topic].Contains(f.Partition) && slices.ContainsFunc(e.Change.Replicas, missed)
	})
}

const dumpRemedy = `On that broker, this prints them as lines for "understudy produce TOPIC --json":`

func dumpCommand(folder string) string {
	return "understudy tool kafka-dump-log --json --files " + shellWord(folder)
}

func offsetsText(t cluster.Truncation) string {
	switch t.End {
	case math.MaxInt64:
		return fmt.Sprintf("the offsets from %d on", t.From)
	case t.From + 1:
		return fmt.Sprintf("offset %d", t.From)
	default:
		return fmt.Sprintf("offsets %d to %d", t.From, t.End-1)
	}
}

// largerCopies returns the folders of a partition that have more bytes than those of its in-sync replicas.
func largerCopies(s *admin.ClusterState, p *admin.Partition) (copies []admin.Folder) {
	var largest int64
	for _, f := range s.Folders {
		if f.Topic != p.Topic || f.Partition != p.Partition || f.OtherID != "" {
			continue
		}
		if copies = append(copies, f); slices.Contains(p.InSync, f.Broker) {
			largest = max(largest, f.Size)
		}
	}
	return slices.DeleteFunc(copies, func(f admin.Folder) bool { return f.Size <= largest })
}

// checkFolders finds partitions on disk that the cluster does not use.
func checkFolders(s *admin.ClusterState) Findings {
	var found Findings
	ids, replicas := map[string]string{}, map[string][]int32{}
	for _, t := range s.Topics {
		ids[t.Name] = t.ID
		for _, p := range t.Partitions {
			replicas[p.String()] = p.Replicas
		}
	}
	unused := map[int32][]string{}
	for _, f := range s.Folders {
		name := fmt.Sprintf("%s-%d", f.Topic, f.Partition)
		switch assigned := slices.Contains(replicas[name], f.Broker); {
		case assigned && f.OtherID != "":
			adopt := "brokers of the topic, delete the files partition.metadata* in all its folders"
			if f.Tier != nil { // the remote segments are listed under the folder's id
				adopt = "brokers, write the folder's id as topic_id into the znode /brokers/topics/" + f.Topic
			}
			found.add(Critical, fmt.Sprintf("Broker %d does not serve %s: the topic has the id %s, but the records in %s have the id %s.", f.Broker, name, ids[f.Topic], f.Path, f.OtherID),
				"The topic was created again, or ZooKeeper was restored. To serve the folder's records, if no replica has others: stop all "+
					adopt+", start the brokers, and set the offsets of "+
					"its groups again. If the records are of a deleted topic, stop the broker, move the folder away, and start the broker.")
		case assigned, s.MayHide(f.Topic):
		case f.OnlyCopy, f.OtherID == "" && f.Size > 0 && (lostByElection(s, &f, s.At) || electedWithout(s, &f)):
			one := found.add(Warning, fmt.Sprintf("Broker %d may have the only copy of acknowledged records of %s, in %s: an election "+
				"may have lost some, and the partition is no longer assigned to that broker.", f.Broker, name, f.Path),
				sendAgain+" before you move the folder away. "+dumpRemedy,
				dumpCommand(f.Path))
			one.Kind, one.Topic = RecordsLost, f.Topic
		default:
			unused[f.Broker] = append(unused[f.Broker], f.Path)
		}
	}
	for _, id := range s.Brokers {
		if len(unused[id]) > 0 {
			found.add(Note, fmt.Sprintf("Broker %d has partitions on disk that the cluster has not assigned to it: %s.", id, admin.Some(unused[id])),
				"If you have deleted their topic, they go when the broker and its disks answer. "+
					"After a restore or a loss of ZooKeeper they may be the only copies: before producers start, create the topics again with "+
					"the same partitions and brokers, and repeat the reassignments. The broker deletes the folder of a moved replica "+
					"when the new ones are in sync and have its records. If it stays, it may have the only copy of acknowledged records: "+
					"read it with kafka-dump-log. To remove folders that you do not need, stop the broker, and move the folders away.")
		}
	}
	return found
}

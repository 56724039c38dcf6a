package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/process/config"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/tools/admin"
)

// CheckMigration says how understudy can replace Apache's brokers, and what keeps those from returning.
func CheckMigration(s *admin.ClusterState, programs admin.Programs) Findings {
	return slices.Concat(checkWayIn(s, programs), checkClasses(s, programs), checkWayBack(s, programs))
}

func checkWayIn(s *admin.ClusterState, programs admin.Programs) (found Findings) {
	ids := slices.Sorted(maps.Keys(programs.Apache))
	migrating := slices.ContainsFunc(ids, func(id int32) bool {
		setting := s.Settings[id]["zookeeper.metadata.migration.enable"]
		return setting.MaybeValue() == "true"
	})
	if len(programs.Others) > 0 || migrating {
		found.add(Note, "This cluster is not in ZooKeeper mode, or is leaving it, so understudy cannot replace its brokers.",
			"To move to understudy, copy the topics to a new cluster.")
		return found
	}
	for _, id := range ids {
		for name, setting := range s.Settings[id] { // any order: the finding is the same
			if config.IsForeignTiering(name, setting.MaybeValue()) {
				found.add(Note, "This cluster has Confluent's tiered storage (confluent.tier.*), which understudy cannot read.",
					"To move to understudy, "+config.ForeignTieringRemedy+".")
				return found
			}
		}
	}
	oldTopics := oldFormatTopics(s)
	oldest, condition := kafkaversion.Newest, ""
	for _, id := range ids {
		peer := programs.Apache[id]
		switch obstacle := peer.Obstacle(oldTopics); {
		case obstacle == nil:
			if oldest = min(oldest, peer.Release); peer.Protocol == 0 {
				condition = fmt.Sprintf(", if %s is %s or later; that setting could not be read", kafkaversion.ProtocolKey, kafkaversion.OldestPeer)
			}
			continue
		case len(programs.Ours) > 0:
			found.add(Critical, fmt.Sprintf("Broker %d %s, so it cannot work with the brokers of understudy.", id, obstacle.Cause), sentence(obstacle.Way))
		default:
			found.add(Note, fmt.Sprintf("Broker %d %s, so understudy cannot replace one broker at a time.", id, obstacle.Cause),
				fmt.Sprintf("To migrate from Kafka %s or later, %s.", kafkaversion.OldestSource, obstacle.Way))
		}
		return found
	}
	if len(ids) > 0 {
		remedy := "To migrate, first run doctor with each server.properties, and wait until all replicas are in sync."
		if oldest < interbroker.TransactionEpochs.Since() {
			remedy += " " + keepWayBack
		}
		found.add(Note, fmt.Sprintf("Apache Kafka %s runs on %s. understudy can replace one broker at a time%s.",
			oldest, admin.BrokerList(ids), condition), remedy)
	}
	return found
}

const keepWayBack = "To keep a rollback possible, set understudy.hide.kafka4=true in each server.properties."

// checkClasses finds the Java plugins of Apache's brokers.
func checkClasses(s *admin.ClusterState, programs admin.Programs) (found Findings) {
	effects := map[string]string{}
	for id := range programs.Apache {
		for name, setting := range s.Settings[id] {
			switch unsupported, stops := config.UnsupportedClass(name, setting.MaybeValue()); {
			case stops:
				effects[name+"="+setting.MaybeValue()] = "would not start with it"
			case unsupported:
				effects[name+"="+setting.MaybeValue()] = "would ignore it"
			}
		}
	}
	for _, line := range slices.Sorted(maps.Keys(effects)) {
		found.add(Note, "The brokers have "+line+". understudy loads no Java class, and "+effects[line]+".",
			"To migrate, first do without that plugin.").reason = line
	}
	return found
}

// adviseWayBack checks a file that pins an older protocol.
func adviseWayBack(broker *config.Broker) (found Findings) {
	if pinned := broker.InterBrokerProtocol; pinned >= kafkaversion.OldestPeer && pinned < interbroker.TransactionEpochs.Since() && !broker.HideKafka4 {
		found.add(Note, fmt.Sprintf("%s=%s turns no feature off. Once all brokers run understudy, new clients use Kafka 4's transactions, "+
			"whose records Apache Kafka %[2]s cannot read.", kafkaversion.ProtocolKey, pinned), keepWayBack)
	}
	return found
}

const awaitCompaction = "and keep them working until compaction has removed the records; " +
	"that takes the topic's segment.ms and delete.retention.ms, a week and a day unless you lower them"

// newFormats describes each format, and says how a cluster gets rid of it.
var newFormats = map[interbroker.Format]struct{ what, remedy string }{
	interbroker.TokenOfOtherOwner: {"delegation tokens that one user has requested for another", "let their owners expire them"},
	interbroker.ConsumerGroup: {
		"the records of groups with group.protocol=consumer",
		"restart their members with group.protocol=classic, " + awaitCompaction,
	},
	interbroker.TransactionEpochs: {
		"the records of Kafka 4's transactions (transaction.version 2)",
		"set understudy.hide.kafka4=true on all brokers, restart the transactional producers, " + awaitCompaction,
	},
	interbroker.TieredTopic: {"topics in tiered storage", "copy their records to topics without it"},
	interbroker.StrayFolder: {"folders that were set aside", "move them out of the log directory while the broker is stopped"},
}

func checkWayBack(s *admin.ClusterState, programs admin.Programs) (found Findings) {
	origin, places := kafkaversion.Newest, map[interbroker.Format][]string{interbroker.TieredTopic: slices.Collect(maps.Keys(s.Tiers))}
	var unchecked []string
	for _, id := range slices.Sorted(maps.Keys(programs.Ours)) {
		report := programs.Ours[id]
		if report == nil || report.Origin == 0 {
			pinned := s.Settings[id][kafkaversion.ProtocolKey]
			report = &interbroker.WayBack{Origin: cmp.Or(kafkaversion.Parse(pinned.MaybeValue()), origin), Unchecked: []string{"anything"}}
		}
		origin = min(origin, max(report.Origin, kafkaversion.OldestPeer))
		for format, where := range report.Unreadable {
			places[format] = append(places[format], where...)
		}
		for _, where := range report.Unchecked {
			unchecked = append(unchecked, fmt.Sprintf("%s on broker %d", where, id))
		}
	}
	for _, format := range slices.Sorted(maps.Keys(newFormats)) {
		since, text := format.Since(), newFormats[format]
		if len(places[format]) == 0 || origin >= since {
			continue
		}
		severity := Note
		for _, peer := range programs.Apache {
			if peer.Release < since {
				severity = Warning
			}
		}
		found.add(severity, fmt.Sprintf("A rollback to Apache Kafka %s is not possible. Before %s, Kafka cannot read %s: %s.",
			origin, since, text.what, admin.Some(slices.Compact(slices.Sorted(slices.Values(places[format]))))),
			fmt.Sprintf("Roll back to %s or later instead. For %s, first %s.", since, origin, text.remedy))
	}
	found = append(found, checkOldFormat(s, programs, origin)...)
	if len(unchecked) > 0 && origin < kafkaversion.Newest {
		found.add(Note, fmt.Sprintf("It is not known yet whether Apache Kafka %s could read %s.", origin, admin.Some(unchecked)),
			"Before you roll back to it, run doctor again, as a user who may describe the cluster.").Kind = Incomplete
	}
	return found
}

func oldFormatTopics(s *admin.ClusterState) (names []string) {
	for _, topic := range s.Topics {
		if interbroker.IsOldFormat(kafkaversion.Parse(topic.Settings[kafkaversion.TopicFormatKey])) {
			names = append(names, topic.Name)
		}
	}
	return names
}

// checkOldFormat finds the settings that understudy ignores, and that a returning broker of Apache Kafka would obey.
func checkOldFormat(s *admin.ClusterState, programs admin.Programs, origin kafkaversion.Version) (found Findings) {
	var places []string
	for _, id := range slices.Sorted(maps.Keys(programs.Ours)) {
		setting := s.Settings[id][kafkaversion.BrokerFormatKey]
		if interbroker.IsOldFormat(kafkaversion.Parse(setting.MaybeValue())) {
			places = append(places, fmt.Sprintf("%s of broker %d", kafkaversion.BrokerFormatKey, id))
		}
	}
	for _, name := range oldFormatTopics(s) {
		if !slices.Contains(s.Topic(name).Inherited, kafkaversion.TopicFormatKey) {
			places = append(places, kafkaversion.TopicFormatKey+" of topic "+name)
		}
	}
	if returning := (interbroker.Peer{Release: origin}); len(places) > 0 && returning.ObeysMessageFormat() {
		found.add(Note, fmt.Sprintf("A rollback to Apache Kafka %s is not possible. It would write an old message format, which understudy's "+
			"brokers cannot follow: %s.", origin, admin.Some(places)), "Remove these settings before the first of Apache's brokers returns.")
	}
	return found
}

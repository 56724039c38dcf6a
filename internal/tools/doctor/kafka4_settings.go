package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

// removedSettings are keys of brokers and topics that Kafka 3.9.2 has and 4.2.0 has not, with what to do. Those that
// only ZooKeeper mode needs are left out: they go with it.
var removedSettings = map[string]string{
	"auto.include.jmx.reporter":               "Name JmxReporter in metric.reporters, or leave it out there.",
	"control.plane.listener.name":             "Remove it. KRaft has controller.listener.names.",
	"controlled.shutdown.max.retries":         "Remove it.",
	"controlled.shutdown.retry.backoff.ms":    "Remove it.",
	"delegation.token.master.key":             "Rename it to delegation.token.secret.key, or all delegation tokens stop working.",
	"leader.imbalance.per.broker.percentage":  "Remove it.",
	"log.message.downconversion.enable":       "Remove it.",
	"log.message.format.version":              "Remove it.",
	"log.message.timestamp.difference.max.ms": "Set log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms instead.",
	"message.downconversion.enable":           "Remove it.",
	"message.format.version":                  "Remove it.",
	"message.timestamp.difference.max.ms":     "Set message.timestamp.before.max.ms and message.timestamp.after.max.ms instead.",
	"offsets.commit.required.acks":            "Remove it.",
}

// narrowedSettings are keys with values that Kafka 3.9.2 takes and 4.2.0 refuses, by the validators of both. Each
// function returns what to do about a value, or "". The keys that only KRaft needs are left out: the migration sets them.
var narrowedSettings = map[string]func(value string) string{
	"segment.bytes": atLeast(1 << 20), "log.segment.bytes": atLeast(1 << 20), "num.replica.fetchers": atLeast(1),
	"remote.log.manager.copier.thread.pool.size": atLeast(1), "remote.log.manager.expiration.thread.pool.size": atLeast(1),

	"advertised.listeners": filledList, "listeners": filledList, "log.dir": filledList, "log.dirs": filledList,
	"group.consumer.assignors": filledList, "group.coordinator.rebalance.protocols": filledList,

	"early.start.listeners": tidyList, "kafka.metrics.reporters": tidyList, "metric.reporters": tidyList,
	"sasl.enabled.mechanisms": tidyList, "sasl.kerberos.principal.to.local.rules": tidyList,
	"sasl.oauthbearer.expected.audience": tidyList, "ssl.cipher.suites": tidyList, "ssl.enabled.protocols": tidyList,
}

func atLeast(least int64) func(string) string {
	return func(value string) string {
		if number, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil && number < least {
			return fmt.Sprintf("Set it to %d or more.", least)
		}
		return ""
	}
}

func tidyList(value string) string {
	if entries := strings.Split(strings.ReplaceAll(value, " ", ""), ","); len(entries) > 1 && slices.Contains(entries, "") {
		return "Remove the comma that has no entry."
	}
	return ""
}

func filledList(value string) string {
	if strings.TrimSpace(value) == "" {
		return "Give it a value, or remove it."
	}
	return tidyList(value)
}

// settingUsers collects the brokers and topics whose settings stand in the way of Kafka 4.
type settingUsers struct {
	brokers map[settingObstacle][]int32
	topics  map[settingObstacle][]string
}

type settingObstacle struct{ key, remedy string }

func obstacleOf(key string, value *string) (o settingObstacle, found bool) {
	o = settingObstacle{key, removedSettings[key]}
	if successor := config.SuccessorOf(key); successor != "" {
		o.remedy = "Set " + successor + " instead, before Apache's 3.9 replaces a broker."
	}
	if check := narrowedSettings[key]; check != nil && value != nil {
		o.remedy = check(*value)
	}
	return o, o.remedy != ""
}

func checkKafka4Settings(ctx context.Context, s *admin.ClusterState, client *admin.Client) (Findings, error) {
	names := make([]string, len(s.Topics))
	for i := range s.Topics {
		names[i] = s.Topics[i].Name
	}
	described, err := admin.TopicSettings(ctx, client, names, slices.AppendSeq(slices.Collect(maps.Keys(removedSettings)), maps.Keys(narrowedSettings))...)
	if err != nil {
		return nil, err
	}
	users := settingUsers{brokersWithObstacles(s), map[settingObstacle][]string{}}
	for _, topic := range names { // checkRights names those that the user may not see
		for _, setting := range described[topic].Configs {
			if o, found := obstacleOf(setting.Name, setting.Value); found && setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
				users.topics[o] = append(users.topics[o], topic)
			}
		}
	}
	return users.findings(), nil
}

// brokersWithObstacles also looks at the values that dynamic ones hide: a broker checks its file at its start.
func brokersWithObstacles(s *admin.ClusterState) map[settingObstacle][]int32 {
	brokers := map[settingObstacle][]int32{}
	for _, id := range slices.Sorted(maps.Keys(s.Settings)) {
		note := func(key string, value *string, source kmsg.ConfigSource) {
			if o, found := obstacleOf(key, value); found && source != kmsg.ConfigSourceDefaultConfig {
				brokers[o] = slices.Compact(append(brokers[o], id))
			}
		}
		for key, setting := range s.Settings[id] {
			note(key, setting.Value, setting.Source)
			for _, synonym := range setting.Synonyms {
				note(synonym.Key, synonym.Value, synonym.Source)
			}
		}
	}
	return brokers
}

func (u settingUsers) findings() (found Findings) {
	all := slices.AppendSeq(slices.Collect(maps.Keys(u.brokers)), maps.Keys(u.topics))
	slices.SortFunc(all, func(a, b settingObstacle) int { return strings.Compare(a.key+a.remedy, b.key+b.remedy) })
	for _, o := range slices.Compact(all) {
		severity, problem := Warning, "Kafka 4 has no setting "+o.key
		if narrowedSettings[o.key] != nil {
			severity, problem = Critical, "Kafka 4 does not start with the value of "+o.key
		}
		if brokers := u.brokers[o]; len(brokers) > 0 {
			found.add(severity, problem+", which is set on "+admin.BrokerList(brokers)+".", o.remedy)
		}
		if topics := u.topics[o]; len(topics) > 0 {
			found.add(severity, problem+", which these topics have: "+admin.Some(topics)+".", o.remedy)
		}
	}
	return found
}

package admin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/balance"
)

// SettingsPreview is what a change of settings does.
type SettingsPreview struct {
	Before, After map[string]string // the values in effect; "": not known
	Losses        []string          // what it destroys, or puts at risk
	Sensitive     map[string]bool   // the settings whose values are secret
	Own           map[string]bool   // those that a broker has itself, so that the default of all does not apply
	// ByBroker has the values of each broker, for the default of all brokers.
	ByBroker map[int32]SettingsPreview
	Unknown  []int32 // the brokers whose values could not be read
}

// PreviewSettings changes nothing. current has all settings that the resource describes. Brokers can differ, so the
// losses are the worst on any of them.
func PreviewSettings(
	ctx context.Context, client *Client, of Resource, current []kadm.Config, set map[string]string, unset []string,
) SettingsPreview {
	p := SettingsPreview{ByBroker: map[int32]SettingsPreview{}}
	var views []SettingsPreview
	var seen map[int32][]kadm.Config
	seen, p.Unknown = viewsOf(ctx, client, of, current)
	for _, id := range slices.Sorted(maps.Keys(seen)) {
		view := changed(of, seen[id], set, unset)
		if views = append(views, view); of.Name == "" {
			p.ByBroker[id] = view
		}
	}
	if len(views) == 0 {
		views = append(views, changed(of, current, set, unset))
	}
	p.Before, p.After, p.Sensitive, p.Own = maps.Clone(views[0].Before), maps.Clone(views[0].After), views[0].Sensitive, views[0].Own
	prefix, whose := "", ""
	if of.Kind == "broker" {
		prefix, whose = "log.", "In topics without a value of their own: "
	}
	lose := func(text string) {
		if !slices.Contains(p.Losses, whose+text) {
			p.Losses = append(p.Losses, whose+text)
		}
	}
	worst := retention{ms: math.MaxInt64, bytes: math.MaxInt64}
	for _, view := range views {
		for _, key := range unset {
			name := strings.TrimPrefix(key, prefix)
			if view.After[key] == "" && (strings.HasPrefix(name, "retention.") || name == "cleanup.policy") {
				lose("The default of " + key + " is not known. The brokers may delete records because of it.")
			}
			if view.After[key] != views[0].After[key] {
				p.After[key] = ""
			}
		}
		before, after := retentionOf(view.Before, prefix), retentionOf(view.After, prefix)
		begins := after.deletes && !before.deletes
		if of.Kind == "broker" && begins {
			lose("The brokers begin to delete the records beyond each topic's retention.")
		}
		limits := after.deletes || of.Kind == "broker" // a topic can have a policy of its own
		if limits && (begins || after.ms < before.ms) {
			worst.ms = min(worst.ms, after.ms)
		}
		if limits && (begins || after.bytes < before.bytes) {
			worst.bytes = min(worst.bytes, after.bytes)
		}
		if after.compacts && !before.compacts {
			lose("The brokers delete all records but the newest of each key, and all records without a key.")
		}
		if policy, given := set[prefix+"cleanup.policy"]; given && strings.Trim(policy, ", ") == "" {
			lose("With an empty cleanup policy, the brokers neither delete nor compact records, so the disks can fill up.")
		}
		if after.compacts || of.Kind == "broker" {
			for _, text := range soonerCompaction(of, &view) {
				lose(text)
			}
		}
		if key := prefix + "message.timestamp.type"; view.Before[key] == "LogAppendTime" && view.After[key] != view.Before[key] {
			lose("The age of new records depends on their producer's time. The brokers may delete those with an old one immediately.")
		}
		if strings.EqualFold(view.Before[topicTiering], "true") && !strings.EqualFold(view.After[topicTiering], "true") {
			lose("New records stay on the disks for their whole retention. Apache's brokers no longer serve those that are only in tiered storage.")
		}
		const unclean = "unclean.leader.election.enable"
		if strings.EqualFold(view.After[unclean], "true") && !strings.EqualFold(view.Before[unclean], "true") {
			lose("A replica that lacks acknowledged records can become the leader. These records are then lost.")
		}
	}
	if worst.ms < math.MaxInt64 {
		lose(expiringRecords(ctx, client, of, time.UnixMilli(max(0, time.Now().UnixMilli()-worst.ms))))
	}
	if worst.bytes < math.MaxInt64 {
		lose(fmt.Sprintf("The brokers delete the oldest records of each partition that is larger than %d bytes.", worst.bytes))
	}
	if strings.EqualFold(p.Before[topicTiering], "true") && min(worst.ms, worst.bytes) < math.MaxInt64 {
		lose("That includes the records in tiered storage. To make room on the disks, lower local.retention.ms or local.retention.bytes instead.")
	}
	if of.Name == RemoteMetadataTopic && min(worst.ms, worst.bytes) < math.MaxInt64 {
		lose("Tiered topics lose the remote segments that these records list.")
	}
	if of.Kind == "broker" && len(p.Losses) > 0 {
		keys := slices.DeleteFunc(slices.Clone(retentionKeys), func(key string) bool {
			return !slices.ContainsFunc(views, func(view SettingsPreview) bool { return view.Before[prefix+key] != view.After[prefix+key] })
		})
		if names, err := inheriting(ctx, client, keys); err == nil && len(names) > 0 {
			p.Losses = append(p.Losses, "These topics have no value of their own: "+Some(names)+".")
		} else if err != nil {
			p.Losses = append(p.Losses, "It is not known which topics this concerns: "+strings.TrimSuffix(err.Error(), ".")+".")
		}
		if sight := new(ClusterState).ReadSight(ctx, client, nil); !sight.Whole() {
			p.Losses = append(p.Losses, "It can concern other topics, because "+sight.Gap()+".")
		}
	}
	if needed, err := strconv.Atoi(strings.TrimSpace(set[minInSync])); err == nil && of.Kind == "topic" {
		if short := lackingInSync(ctx, client, of.Name, needed); len(short) > 0 {
			lose(fmt.Sprintf("Producers with acks=all can no longer write to %s: fewer than %d replicas are in sync.", Some(short), needed))
		}
	}
	return p
}

// lackingInSync returns the partitions of a topic that have fewer replicas in sync than needed.
func lackingInSync(ctx context.Context, client *Client, name string, needed int) (short []string) {
	if state, err := ReadTopicMetadata(ctx, client, name); err == nil && state.Topic(name) != nil {
		for _, p := range state.Topic(name).Partitions {
			if (&Topic{MinInSync: needed}).RefusesAcksAll(&p) {
				short = append(short, p.String())
			}
		}
	}
	return short
}

// Knows reports whether a setting exists. Brokers describe those of listeners and of throttles, and understudy's own,
// only once they are set.
func (p *SettingsPreview) Knows(of Resource, key string) bool {
	_, described := p.Before[key]
	throttles := []string{balance.LeaderRate, balance.FollowerRate, "replica.alter.log.dirs.io.max.bytes.per.second"}
	return described || of.Kind == "broker" && (strings.HasPrefix(key, "listener.name.") || slices.Contains(throttles, key) ||
		strings.HasPrefix(key, "understudy.") && config.IsBrokerKey(key) && p.hasOurBroker())
}

// hasOurBroker reports whether one of understudy's brokers has answered. Apache's would store our keys, and ignore them.
// None of its versions has both ZooKeeper and cordons.
func (p *SettingsPreview) hasOurBroker() bool {
	for _, broker := range p.ByBroker {
		if broker.hasOurBroker() {
			return true
		}
	}
	_, zooKeeper := p.Before["zookeeper.connect"]
	_, cordons := p.Before[CordonedLogDirs]
	return zooKeeper && cordons
}

// viewsOf returns the settings of a topic or of all brokers as each broker has them, and the brokers that do not answer.
func viewsOf(ctx context.Context, client *Client, of Resource, current []kadm.Config) (views map[int32][]kadm.Config, silent []int32) {
	var brokers map[int32]map[string]kadm.Config
	var unanswered map[int32]error
	if of.Kind == "topic" || of.Name == "" {
		if state, err := affectedBy(ctx, client, of); err == nil {
			brokers, unanswered, _ = brokerSettings(ctx, client, state.Brokers) // not every user may see them
			for _, topic := range state.Topics {
				silent = append(silent, state.NotRunning(topic.brokers())...)
			}
		}
	}
	views = map[int32][]kadm.Config{}
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		view := slices.Collect(maps.Values(brokers[id]))
		if of.Kind == "topic" {
			inherited := valuesOf(view)
			inherited["log.retention.ms"] = retentionMs(inherited)
			view = slices.Clone(current)
			for i := range view {
				value, described := inherited[brokerKeyOf(view[i].Key)]
				if !described || value == "" && view[i].Key != "cleanup.policy" {
					continue
				}
				if view[i].Synonyms = []kadm.ConfigSynonym{{Value: &value}}; view[i].Source != of.own() {
					view[i].Value = &value
				}
			}
		}
		views[id] = view
	}
	return views, slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(silent, maps.Keys(unanswered)))))
}

// affectedBy reads the metadata of the topics that a resource's settings can concern.
func affectedBy(ctx context.Context, client *Client, of Resource) (*ClusterState, error) {
	if of.Kind == "topic" {
		return ReadTopicMetadata(ctx, client, of.Name)
	}
	return readMetadata(ctx, client, nil)
}

// UnequalRetention describes the settings that remove a topic's records, if it inherits different ones from different
// brokers. A description of the topic has those of any one broker.
func UnequalRetention(ctx context.Context, client *Client, topic string) (texts []string) {
	of := Resource{Kind: "topic", Name: topic}
	current, err := DescribeSettings(ctx, client, of, true)
	if err != nil {
		return nil
	}
	views, _ := viewsOf(ctx, client, of, current)
	for _, key := range retentionKeys {
		brokers := map[string][]int32{}
		for id, view := range views {
			value := valuesOf(view)[key]
			brokers[value] = append(brokers[value], id)
		}
		var values []string
		for _, value := range slices.Sorted(maps.Keys(brokers)) {
			values = append(values, fmt.Sprintf("%q on %s", value, BrokerList(brokers[value])))
		}
		if len(values) > 1 {
			texts = append(texts, key+" depends on the broker: "+strings.Join(values, "; "))
		}
	}
	return texts
}

// retentionKeys are the settings of a topic that decide which records are removed.
var retentionKeys = []string{"retention.ms", "retention.bytes", "cleanup.policy"}

// inheriting returns the topics that take one of these settings from the brokers.
func inheriting(ctx context.Context, client *Client, keys []string) (names []string, err error) {
	if names, err = ListTopics(ctx, client, true); err != nil {
		return nil, err
	}
	topics, err := DescribeTopics(ctx, client, names)
	names = nil
	for _, topic := range topics {
		if slices.ContainsFunc(keys, func(key string) bool {
			_, set := topic.Settings[key]
			return !set || slices.Contains(topic.Inherited, key)
		}) {
			names = append(names, topic.Name)
		}
	}
	return names, err
}

// changed applies a change to the settings as one broker has them.
func changed(of Resource, settings []kadm.Config, set map[string]string, unset []string) SettingsPreview {
	p := SettingsPreview{Before: valuesOf(settings), After: valuesOf(settings), Sensitive: map[string]bool{}, Own: map[string]bool{}}
	maps.Copy(p.After, set)
	for _, setting := range settings {
		p.Sensitive[setting.Key] = setting.Sensitive
		if slices.Contains(unset, setting.Key) {
			p.After[setting.Key] = inheritedValue(of, &setting)
		}
		if of.Name == "" && setting.Source == kmsg.ConfigSourceDynamicBrokerConfig { // it comes before the default
			p.After[setting.Key], p.Own[setting.Key] = p.Before[setting.Key], true
		}
	}
	if of.Kind == "broker" {
		p.Before["log.retention.ms"], p.After["log.retention.ms"] = retentionMs(p.Before), retentionMs(p.After)
	}
	return p
}

func valuesOf(settings []kadm.Config) map[string]string {
	values := map[string]string{}
	for _, setting := range settings {
		values[setting.Key] = strings.TrimSpace(setting.MaybeValue())
	}
	return values
}

// inheritedValue returns the value that a setting has without the resource's own. It is "" if that is not known.
func inheritedValue(of Resource, setting *kadm.Config) string {
	if setting.Source != of.own() {
		return setting.MaybeValue()
	}
	for _, synonym := range setting.Synonyms { // in the order of their precedence
		otherUnit := strings.HasSuffix(synonym.Key, ".hours") || strings.HasSuffix(synonym.Key, ".minutes")
		if synonym.Source != of.own() && synonym.Value != nil && !otherUnit {
			return *synonym.Value
		}
	}
	return ""
}

// retentionMs returns a broker's retention, which three keys can give, or "".
func retentionMs(settings map[string]string) string {
	for _, key := range []struct {
		name string
		unit time.Duration
	}{{"log.retention.ms", time.Millisecond}, {"log.retention.minutes", time.Minute}, {"log.retention.hours", time.Hour}} {
		if number, err := strconv.ParseInt(settings[key.name], 10, 64); err == nil {
			return strconv.FormatInt(max(-1, number*key.unit.Milliseconds()), 10)
		}
	}
	return ""
}

// retention is the part of the settings that removes records.
type retention struct {
	ms, bytes         int64 // math.MaxInt64: no limit
	deletes, compacts bool
}

func retentionOf(settings map[string]string, prefix string) retention {
	policy, described := settings[prefix+"cleanup.policy"]
	limit := func(name string) int64 {
		number, err := strconv.ParseInt(strings.TrimSpace(settings[prefix+name]), 10, 64)
		if err != nil || number < 0 {
			return math.MaxInt64
		}
		return number
	}
	deletes := !described || strings.Contains(policy, "delete") // an empty policy keeps all records
	return retention{limit("retention.ms"), limit("retention.bytes"), deletes, strings.Contains(policy, "compact")}
}

// expiringRecords describes the records from before a time. It counts those of a topic.
func expiringRecords(ctx context.Context, client *Client, of Resource, until time.Time) string {
	var topic *Topic
	if of.Kind == "topic" {
		if state, err := ReadTopicMetadata(ctx, client, of.Name); err == nil {
			topic = state.Topic(of.Name)
		}
	}
	if topic == nil {
		return "The brokers may delete the records from before " + TimeText(until) + " now."
	}
	kept := ReadOffsets(ctx, client, []Topic{*topic}, OffsetsSince(until))
	ranges := ReadRanges(ctx, client, *topic)
	all, _ := ranges.Total(topic.Name)
	var expiring int64
	var unknown []string
	for _, p := range topic.Partitions {
		if inLog, from := ranges.Count(p.Topic, p.Partition), kept.Of(p.Topic, p.Partition); inLog < 0 || from < 0 {
			unknown = append(unknown, p.String())
		} else {
			expiring += min(inLog, max(0, from-ranges.First.Of(p.Topic, p.Partition)))
		}
	}
	text := fmt.Sprintf("The brokers may delete %d of %d records now: those from before %s.", expiring, all, TimeText(until))
	if len(unknown) > 0 {
		text += " They may also delete those of " + Some(unknown) + ", which could not be counted."
	}
	return text
}

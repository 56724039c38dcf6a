package console

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/admin"
)

// deletionPreview is what the deletion of a topic destroys.
type deletionPreview struct {
	Name       string
	ID         string
	Partitions int
	Records    int64
	Unknown    int   // partitions whose records are not counted
	Bytes      int64 // -1: not known
	Groups     []slowGroup
}

func showDeletion(ctx context.Context, r *request) (*page, error) {
	_, topic, err := r.topic(ctx)
	if err != nil {
		return nil, err
	}
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	d := deletionPreview{Name: topic.Name, ID: topic.ID, Partitions: len(topic.Partitions), Bytes: r.health.topicBytes(topic.Name)}
	d.Records, d.Unknown = admin.ReadRanges(ctx, client, *topic).Total(topic.Name)
	d.Groups = r.recentFlow().readersOf(topic.Name)
	return &page{Title: "Delete " + topic.Name, Section: "topics", Live: true, Body: d}, nil
}

// settingPreview is what the change of a topic's setting does.
type settingPreview struct {
	Topic, Setting string
	Value          string // as the user wrote it; "": the default
	Old, New       string
	Losses         []string // what it destroys, or puts at risk
}

func showSettingChange(ctx context.Context, r *request) (*page, error) {
	_, topic, err := r.topic(ctx)
	if err != nil {
		return nil, err
	}
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	query := r.URL.Query()
	p := settingPreview{Topic: topic.Name, Setting: strings.TrimSpace(query.Get("setting")), Value: strings.TrimSpace(query.Get("value"))}
	settings, err := admin.DescribeSettings(ctx, client, admin.Resource{Kind: "topic", Name: topic.Name}, true)
	if err != nil {
		return nil, err
	}
	before := valuesOf(settings)
	at := slices.IndexFunc(settings, func(c kadm.Config) bool { return c.Key == p.Setting })
	if at < 0 {
		return nil, badRequest("Topics have no setting %q.", p.Setting)
	}
	if p.Old, p.New = before[p.Setting], p.Value; p.Value == "" {
		p.New = inheritedValue(ctx, client, topic, settings[at])
	} else if err := validateSetting(ctx, client, &p); err != nil {
		return nil, err
	}
	p.Losses = p.losses(ctx, client, topic, before)
	return &page{Title: "Change " + p.Setting, Section: "topics", Body: p}, nil
}

func validateSetting(ctx context.Context, client *admin.Client, p *settingPreview) error {
	responses, err := client.ValidateAlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: p.Setting, Value: &p.Value}}, p.Topic)
	if err != nil || len(responses) == 0 {
		return err
	}
	return admin.Refused(responses[0].Err, responses[0].ErrMessage)
}

// inheritedValue returns the value that a setting has without the topic's own. It is "" if that is not known.
func inheritedValue(ctx context.Context, client *admin.Client, topic *admin.Topic, setting kadm.Config) string {
	if setting.Source != kmsg.ConfigSourceDynamicTopicConfig {
		return setting.MaybeValue()
	}
	for _, synonym := range setting.Synonyms { // in the order of their precedence
		if synonym.Source != kmsg.ConfigSourceDynamicTopicConfig && synonym.Value != nil {
			return *synonym.Value
		}
	}
	if setting.Key != "retention.ms" || len(topic.Partitions) == 0 {
		return ""
	}
	// Brokers list no synonyms in other units.
	broker := admin.Resource{Kind: "broker", Name: strconv.Itoa(int(topic.Partitions[0].Leader))}
	settings, _ := admin.DescribeSettings(ctx, client, broker, true) // not known then
	values := valuesOf(settings)
	for _, key := range []struct {
		name string
		unit time.Duration
	}{{"log.retention.minutes", time.Minute}, {"log.retention.hours", time.Hour}} {
		if number, err := strconv.ParseInt(values[key.name], 10, 32); err == nil {
			return strconv.FormatInt(max(-1, number*key.unit.Milliseconds()), 10)
		}
	}
	return ""
}

func valuesOf(settings []kadm.Config) map[string]string {
	values := map[string]string{}
	for _, setting := range settings {
		values[setting.Key] = setting.MaybeValue()
	}
	return values
}

// retention is the part of a topic's settings that removes records.
type retention struct {
	ms, bytes int64 // math.MaxInt64: no limit
	compacts  bool
}

func retentionOf(setting func(name string) string) retention {
	limit := func(name string) int64 {
		number, err := strconv.ParseInt(setting(name), 10, 64)
		if err != nil || number < 0 || !strings.Contains(setting("cleanup.policy"), "delete") {
			return math.MaxInt64
		}
		return number
	}
	return retention{limit("retention.ms"), limit("retention.bytes"), strings.Contains(setting("cleanup.policy"), "compact")}
}

func (p *settingPreview) losses(ctx context.Context, client *admin.Client, topic *admin.Topic, settings map[string]string) []string {
	before := retentionOf(func(name string) string { return settings[name] })
	after := retentionOf(func(name string) string {
		if name == p.Setting {
			return p.New
		}
		return settings[name]
	})
	var losses []string
	if p.New == "" && strings.HasPrefix(p.Setting, "retention.") {
		losses = append(losses, "The default of the brokers is not known. If it is lower, they delete records.")
	}
	if after.ms < before.ms {
		losses = append(losses, expiringRecords(ctx, client, topic, time.UnixMilli(max(0, time.Now().UnixMilli()-after.ms))))
	}
	if after.bytes < before.bytes {
		losses = append(losses, "The brokers delete the oldest records of each partition that is larger than "+bytesText(after.bytes)+".")
	}
	if after.compacts && !before.compacts {
		losses = append(losses, "The brokers delete all records but the newest of each key, and all records without a key.")
	}
	if p.Setting == "unclean.leader.election.enable" && strings.EqualFold(p.New, "true") {
		losses = append(losses, "A replica that lacks acknowledged records can become the leader. These records are then lost.")
	}
	return losses
}

// expiringRecords describes the records of a topic from before a time.
func expiringRecords(ctx context.Context, client *admin.Client, topic *admin.Topic, until time.Time) string {
	kept := admin.ReadOffsets(ctx, client, []admin.Topic{*topic}, admin.OffsetsSince(until))
	ranges := admin.ReadRanges(ctx, client, *topic)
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
	text := fmt.Sprintf("The brokers may delete %s of %s records now: those from before %s.", count(expiring), count(all), clock(until))
	if len(unknown) > 0 {
		text += " The records of " + admin.Some(unknown) + " could not be counted."
	}
	return text
}

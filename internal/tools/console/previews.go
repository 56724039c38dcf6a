package console

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/tools/admin"
)

// deletionPreview is what the deletion of a topic destroys.
type deletionPreview struct {
	Name       string
	ID         string
	Internal   string // what the brokers keep in it
	Partitions int
	Records    int64
	Unknown    int   // partitions whose records are not counted
	Bytes      int64 // -1: not known
	Groups     []slowGroup
	Tiers      admin.TopicTiers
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
	d := deletionPreview{Name: topic.Name, ID: topic.ID, Internal: topic.InternalContent(), Partitions: len(topic.Partitions), Bytes: r.health.topicBytes(topic.Name)}
	d.Records, d.Unknown = admin.ReadRanges(ctx, client, *topic).Total(topic.Name)
	d.Groups, d.Tiers = r.recentFlow().readersOf(topic.Name), r.health.tiers(topic.Name)
	return &page{Title: "Delete " + topic.Name, Section: "topics", Live: true, Body: d}, nil
}

// settingPreview is what the change of a topic's setting does.
type settingPreview struct {
	Topic, Setting string
	TopicID        string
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
	p := settingPreview{Topic: topic.Name, TopicID: topic.ID, Setting: strings.TrimSpace(query.Get("setting")), Value: strings.TrimSpace(query.Get("value"))}
	if err := p.read(ctx, client); err != nil {
		return nil, err
	}
	return &page{Title: "Change " + p.Setting, Section: "topics", Body: p}, nil
}

// read adds the effects of the change.
func (p *settingPreview) read(ctx context.Context, client *admin.Client) error {
	of := admin.Resource{Kind: "topic", Name: p.Topic}
	settings, err := settingsWith(ctx, client, of, p.Setting)
	if err != nil {
		return err
	}
	set, unset := map[string]string{p.Setting: p.Value}, []string(nil)
	if p.Value == "" {
		set, unset = nil, []string{p.Setting}
	} else if err := admin.ValidateSettings(ctx, client, of, set, nil); err != nil {
		return err
	}
	effects := admin.PreviewSettings(ctx, client, of, settings, set, unset)
	p.Old, p.New, p.Losses = effects.Before[p.Setting], effects.After[p.Setting], effects.Losses
	if len(effects.Unknown) > 0 {
		p.Losses = append(p.Losses, "There is no answer from "+admin.BrokerList(effects.Unknown)+", where the change can have other effects.")
	}
	return nil
}

// settingsWith returns all settings of a topic. It is an error if none has the key.
func settingsWith(ctx context.Context, client *admin.Client, of admin.Resource, key string) ([]kadm.Config, error) {
	settings, err := admin.DescribeSettings(ctx, client, of, true)
	if err == nil && !slices.ContainsFunc(settings, func(c kadm.Config) bool { return c.Key == key }) {
		err = badRequest("Topics have no setting %q.", key)
	}
	return settings, err
}

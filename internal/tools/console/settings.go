package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/admin"
)

type settingRow struct {
	Name, Value, Source string
	Sensitive           bool
	Default             bool
}

// sources says where a setting comes from.
var sources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "set for the topic",
	kmsg.ConfigSourceDynamicBrokerConfig:        "set for the broker while it runs",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "set for all brokers while they run",
	kmsg.ConfigSourceStaticBrokerConfig:         "server.properties",
	kmsg.ConfigSourceDefaultConfig:              "default",
	kmsg.ConfigSourceDynamicBrokerLoggerConfig:  "logger",
}

func settingOf(c kadm.Config) settingRow {
	return settingRow{
		Name: c.Key, Value: c.MaybeValue(), Sensitive: c.Sensitive, Default: c.Source == kmsg.ConfigSourceDefaultConfig,
		Source: cmp.Or(sources[c.Source], c.Source.String()),
	}
}

// topicSettings reads the settings of a topic that are not Kafka's defaults.
func topicSettings(ctx context.Context, client *admin.Client, topic string) ([]settingRow, error) {
	configs, err := admin.TopicSettings(ctx, client, []string{topic})
	if err != nil {
		return nil, err
	}
	var rows []settingRow
	for _, c := range configs[topic].Configs {
		if row := settingOf(kadm.Config{Key: c.Name, Value: c.Value, Sensitive: c.IsSensitive, Source: c.Source}); !row.Default {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b settingRow) int { return strings.Compare(a.Name, b.Name) })
	return rows, admin.RefusedCode(configs[topic].ErrorCode, configs[topic].ErrorMessage)
}

package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Resource names what a setting belongs to: a topic, a broker, all brokers, or a broker's log.
type Resource struct {
	Kind string // topic, broker or broker-logger
	Name string // "" for a broker: the default of all brokers
}

// own is the source of the settings that were made for the resource itself while it runs.
func (r Resource) own() kmsg.ConfigSource {
	switch {
	case r.Kind == "topic":
		return kmsg.ConfigSourceDynamicTopicConfig
	case r.Kind == loggersKind:
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	case r.Name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return kmsg.ConfigSourceDynamicBrokerConfig
}

func (r Resource) brokers() ([]int32, error) {
	if r.Name == "" || r.Kind == "topic" {
		return nil, nil
	}
	id, err := strconv.ParseInt(r.Name, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("The entity name for brokers must be a valid integer broker id, but it is: %s", r.Name)
	}
	return []int32{int32(id)}, nil
}

// DescribeSettings returns the settings of a resource by name: all that are in effect, or only those
// that were made for the resource itself.
func DescribeSettings(ctx context.Context, client *Client, of Resource, all bool) ([]kadm.Config, error) {
	brokers, err := of.brokers()
	if err != nil {
		return nil, err
	}
	described, err := askAny(ctx, func(ctx context.Context) (kadm.ResourceConfigs, error) {
		switch of.Kind {
		case "topic":
			return client.DescribeTopicConfigs(ctx, of.Name)
		case loggersKind:
			return describeLoggers(ctx, client, of.Name)
		}
		return client.DescribeBrokerConfigs(ctx, brokers...)
	})
	if err != nil {
		return nil, err
	}
	if len(described) != 1 {
		return nil, errors.New("the cluster did not answer the question for the settings")
	}
	if err := Refused(described[0].Err, described[0].ErrMessage); err != nil {
		return nil, err
	}
	settings := slices.DeleteFunc(described[0].Configs, func(c kadm.Config) bool { return !all && c.Source != of.own() })
	slices.SortFunc(settings, func(a, b kadm.Config) int { return strings.Compare(a.Key, b.Key) })
	return settings, nil
}

// AlterSettings sets and deletes settings of a resource.
func AlterSettings(ctx context.Context, client *Client, of Resource, set map[string]string, deleted []string) error {
	if _, err := of.brokers(); err != nil {
		return err
	}
	if of.Kind == loggersKind {
		return Outcome(alterLoggers(ctx, client, of.Name, set, deleted))
	}
	return Outcome(alterSettings(ctx, of, set, deleted, client.AlterTopicConfigs, client.AlterBrokerConfigs))
}

// ValidateSettings returns the error with which the cluster would refuse AlterSettings. It changes nothing.
func ValidateSettings(ctx context.Context, client *Client, of Resource, set map[string]string, deleted []string) error {
	_, err := askAny(ctx, func(ctx context.Context) (none struct{}, err error) {
		return none, alterSettings(ctx, of, set, deleted, client.ValidateAlterTopicConfigs, client.ValidateAlterBrokerConfigs)
	})
	return err
}

// settingsRequest is one of kadm's functions that change the settings of topics or brokers.
type settingsRequest[Name any] func(context.Context, []kadm.AlterConfig, ...Name) (kadm.AlterConfigsResponses, error)

func alterSettings(
	ctx context.Context, of Resource, set map[string]string, deleted []string, ofTopics settingsRequest[string], ofBrokers settingsRequest[int32],
) error {
	var changes []kadm.AlterConfig
	for name, value := range set {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}
	for _, name := range deleted {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	var responses kadm.AlterConfigsResponses
	brokers, err := of.brokers()
	if of.Kind == "topic" {
		responses, err = ofTopics(ctx, changes, of.Name)
	} else if err == nil {
		responses, err = ofBrokers(ctx, changes, brokers...)
	}
	if err != nil {
		return err
	}
	for _, response := range responses {
		if response.Err != nil {
			return Refused(response.Err, response.ErrMessage)
		}
	}
	return nil
}

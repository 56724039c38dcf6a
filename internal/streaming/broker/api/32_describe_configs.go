package api

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// DescribeConfigs (key 32), versions 0 to 4: topics and groups from any broker, a broker's own
// configuration and loggers from that broker, and the cluster-wide dynamic defaults (broker ""). v1
// synonyms and sources, v3 types and documentation.

func (h *configHandlers) describeConfigsAPI() api {
	return api{key: 32, max: 4, administer: h.handleDescribeConfigs}
}

func (h *configHandlers) handleDescribeConfigs(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.DescribeConfigsRequest)
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	body.Resources = boundRepeats(body.Resources, func(asked *kmsg.DescribeConfigsRequestResource) resource {
		return resource{asked.ResourceType, asked.ResourceName}
	})
	ctx, cancel := h.storeContext()
	defer cancel()
	response := respond[*kmsg.DescribeConfigsResponse](request)
	var refused error // a resource of an unknown kind fails all of them
	for i := range body.Resources {
		switch body.Resources[i].ResourceType {
		case kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeGroupConfig:
		default:
			refused = kerr.InvalidRequest
		}
	}
	read := store.TopicConfigs(ctx, h.describableTopics(request, body))
	for i := range body.Resources {
		asked := &body.Resources[i]
		answer := kmsg.DescribeConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName}
		var entries []config.Entry
		err := refused
		if err == nil {
			err = h.may(request, access.DescribeConfigs, configured(asked.ResourceType, asked.ResourceName))
		}
		if err == nil {
			entries, err = h.describeResource(ctx, store, read, asked)
		}
		answer.ErrorCode, answer.ErrorMessage = h.code(err), refusal.Message(err)
		if err == nil {
			answer.ErrorMessage = kmsg.StringPtr("")
		}
		for j := range entries {
			if len(asked.ConfigNames) == 0 || slices.Contains(asked.ConfigNames, entries[j].Name) {
				answer.Configs = append(answer.Configs, describedConfig(body, &entries[j]))
			}
		}
		response.Resources = append(response.Resources, answer)
	}
	request.Reply(response)
}

// describableTopics returns the known topics of a request that its client may describe. Tools ask for all at once.
func (h *configHandlers) describableTopics(request *wire.Request, body *kmsg.DescribeConfigsRequest) (names []string) {
	image := h.metadata.Image()
	for _, asked := range body.Resources {
		known := asked.ResourceType == kmsg.ConfigResourceTypeTopic && image.Topic(asked.ResourceName) != nil
		if known && h.may(request, access.DescribeConfigs, access.Topic(asked.ResourceName)) == nil {
			names = append(names, asked.ResourceName)
		}
	}
	return names
}

// configured returns the resource that a configuration belongs to for ACLs. For brokers that is the
// cluster.
func configured(kind kmsg.ConfigResourceType, name string) access.Resource {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return access.Topic(name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return access.Group(name)
	}
	return access.Cluster
}

func (h *configHandlers) describeResource(ctx context.Context, store Store, read ReadConfig, asked *kmsg.DescribeConfigsRequestResource) ([]config.Entry, error) {
	switch asked.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		return h.describeTopic(ctx, store, read, asked.ResourceName)
	case kmsg.ConfigResourceTypeBroker:
		if asked.ResourceName == "" {
			return h.describeClusterDefaults(), nil
		}
		id, err := strconv.ParseInt(asked.ResourceName, 10, 32)
		switch {
		case err != nil:
			return nil, refusal.New(kerr.InvalidRequest, "Broker id must be an integer, but it is: %s", asked.ResourceName)
		case cluster.BrokerID(id) != h.id:
			return nil, refusal.New(kerr.InvalidRequest, "Unexpected broker id, expected %d or empty string, but received %s", h.id, asked.ResourceName)
		}
		return h.describeBroker(), nil
	case kmsg.ConfigResourceTypeBrokerLogger:
		return h.describeLoggers(asked.ResourceName)
	case kmsg.ConfigResourceTypeGroupConfig:
		if asked.ResourceName == "" {
			return nil, refusal.New(kerr.InvalidRequest, "The group has no name.")
		}
		return config.DescribeGroup(h.layers()), nil
	}
	return nil, kerr.InvalidRequest
}

// undescribed are keys that Kafka knows but lists only if they are set: they are internal, or
// belong to a plugin.
var undescribed = map[string]bool{
	"allow.everyone.if.no.acl.found": true, "super.users": true, "java.security.auth.login.config": true, "java.security.krb5.conf": true,
	"group.consumer.migration.policy": true, "group.coordinator.new.enable": true, "group.share.enable": true,
	"log.initial.task.delay.ms": true, "metadata.log.segment.min.bytes": true, "producer.id.expiration.check.interval.ms": true,
	"remote.log.manager.task.retry.backoff.max.ms": true, "remote.log.manager.task.retry.backoff.ms": true, "remote.log.manager.task.retry.jitter": true,
	"server.max.startup.time.ms": true, "unclean.leader.election.interval.ms": true,
	"unstable.api.versions.enable": true, "unstable.feature.versions.enable": true,
	"zookeeper.metadata.migration.min.batch.size": true, "zookeeper.sasl.clientconfig": true,
	"java.security.krb5.kdc": true, "java.security.krb5.realm": true, "javax.net.ssl.trustStore": true, "javax.net.ssl.trustStorePassword": true,
	"zookeeper.sasl.client": true, "zookeeper.sasl.client.username": true, "zookeeper.server.principal": true,
}

func (h *configHandlers) describeBroker() []config.Entry {
	entries := config.DescribeBroker(h.layers())
	if at := slices.IndexFunc(entries, func(entry config.Entry) bool { return entry.Name == "node.id" }); at >= 0 &&
		entries[at].Source == config.SourceDefault {
		value := strconv.Itoa(int(h.id)) // it follows broker.id
		entries[at].Value, entries[at].Source = &value, config.SourceStaticBroker
		entries[at].Synonyms = []config.Synonym{
			{Name: "node.id", Value: &value, Source: config.SourceStaticBroker}, {Name: "node.id", Value: kmsg.StringPtr("-1"), Source: config.SourceDefault},
		}
	}
	return slices.DeleteFunc(entries, func(entry config.Entry) bool {
		return entry.Source == config.SourceDefault && (undescribed[entry.Name] || strings.HasPrefix(entry.Name, "understudy."))
	})
}

func (h *configHandlers) describeTopic(ctx context.Context, store Store, read ReadConfig, topic string) ([]config.Entry, error) {
	if err := topics.ValidateName(topic); err != nil {
		return nil, err
	}
	if exists, err := h.hasTopic(ctx, store, topic); err != nil {
		return nil, err
	} else if !exists {
		return nil, kerr.UnknownTopicOrPartition
	}
	overrides, err := read(topic)
	if err != nil {
		return nil, err
	}
	return config.DescribeTopic(overrides, h.layers()), nil
}

// describeClusterDefaults lists only the settings that were set dynamically for all brokers.
func (h *configHandlers) describeClusterDefaults() []config.Entry {
	defaults := h.layers().DynamicDefault
	var out []config.Entry
	for _, entry := range config.DescribeBroker(config.BrokerLayers{DynamicDefault: defaults}) {
		if _, set := defaults[entry.Name]; set {
			entry.Synonyms = slices.DeleteFunc(entry.Synonyms, func(s config.Synonym) bool { return s.Source != config.SourceDynamicDefaultBroker })
			out = append(out, entry)
		}
	}
	return out
}

func describedConfig(body *kmsg.DescribeConfigsRequest, entry *config.Entry) kmsg.DescribeConfigsResponseResourceConfig {
	described := kmsg.NewDescribeConfigsResponseResourceConfig()
	described.Name, described.Value = entry.Name, entry.Value
	described.ReadOnly, described.IsSensitive = entry.ReadOnly, entry.Sensitive
	described.Source = kmsg.ConfigSource(entry.Source)
	described.ConfigType = kmsg.ConfigType(entry.Type)
	if body.IncludeDocumentation {
		described.Documentation = kmsg.StringPtr(entry.Doc)
	}
	if body.IncludeSynonyms {
		for _, synonym := range entry.Synonyms {
			described.ConfigSynonyms = append(described.ConfigSynonyms, kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{
				Name: synonym.Name, Value: synonym.Value, Source: kmsg.ConfigSource(synonym.Source),
			})
		}
	}
	return described
}

package config

import (
	"strconv"
	"strings"
)

// Source says which layer an effective value comes from. The numbers are those of DescribeConfigs
// (ConfigSource).
type Source int8

const (
	SourceDynamicTopic         Source = 1
	SourceDynamicBroker        Source = 2
	SourceDynamicDefaultBroker Source = 3
	SourceStaticBroker         Source = 4
	SourceDefault              Source = 5
	SourceBrokerLogger         Source = 6
)

// Entry is one key of a DescribeConfigs answer.
type Entry struct {
	Name      string
	Value     *string // nil: unset or sensitive
	Source    Source
	ReadOnly  bool
	Sensitive bool
	Type      Type // as DescribeConfigs numbers them
	Doc       string
	Synonyms  []Synonym // most specific first, the effective one included
}

// Synonym is one place that could give a key its value.
type Synonym struct {
	Name   string
	Value  *string
	Source Source
}

// BrokerLayers are the places that give a broker's keys their values, most specific first.
type BrokerLayers struct {
	Dynamic        map[string]string // /config/brokers/<id>
	DynamicDefault map[string]string // /config/brokers/<default>
	Static         map[string]string // server.properties: Broker.Values
}

type layer struct {
	values map[string]string
	source Source
}

func (b BrokerLayers) layers() []layer {
	return []layer{
		{b.Dynamic, SourceDynamicBroker},
		{b.DynamicDefault, SourceDynamicDefaultBroker},
		{b.Static, SourceStaticBroker},
	}
}

// DescribeTopic lists every topic key with its effective value for a topic with the given settings.
// Synonyms show the broker's values in the units of the broker keys.
func DescribeTopic(topic map[string]string, broker BrokerLayers) []Entry {
	entries := make([]Entry, 0, len(topicKeys))
	for i := range topicKeys {
		k := &topicKeys[i]
		entry := Entry{Name: k.name, Type: k.typ, Doc: k.doc(), Source: SourceDefault}
		chain := k.chain(broker, topic)
		if len(chain) > 0 {
			value := k.typ.told(k.convert(chain[0]))
			entry.Value = &value
		}
		if entry.Synonyms = k.shown(chain); len(entry.Synonyms) > 0 {
			entry.Source = entry.Synonyms[0].Source
		}
		entries = append(entries, entry)
	}
	return entries
}

// DescribeGroup lists the settings of a consumer group, by their names in Kafka 4. All groups have the broker's values.
func DescribeGroup(broker BrokerLayers) (entries []Entry) {
	for _, name := range []string{"consumer.heartbeat.interval.ms", "consumer.session.timeout.ms"} {
		entry := brokerKeys.byName["group."+name].describe(broker)
		entry.Name = name
		entries = append(entries, entry)
	}
	return entries
}

// told formats a topic's value as Apache's broker does: it parses the value and writes it again.
// Synonyms keep the original text (ConfigDef.convertToString).
func (t Type) told(value string) string {
	switch t {
	case Bool:
		return strings.ToLower(value)
	case Double:
		if number, err := strconv.ParseFloat(value, 64); err == nil {
			value = strconv.FormatFloat(number, 'f', -1, 64)
			if !strings.Contains(value, ".") {
				value += ".0"
			}
		}
	}
	return value
}

// shown returns the part of the chain that DescribeConfigs shows: the topic's value, and the
// broker's keys from the key's own synonym on. Apache's broker omits the keys in other units that
// come before it, and takes the source from the remaining ones (ConfigHelper.configSynonyms).
func (k *topicKey) shown(chain []Synonym) []Synonym {
	own := 0
	for own < len(chain) && chain[own].Source == SourceDynamicTopic {
		own++
	}
	for i := own; i < len(chain); i++ {
		if len(k.synonyms) > 0 && chain[i].Name == k.synonyms[0].name {
			return append(chain[:own:own], chain[i:]...)
		}
	}
	return chain[:own]
}

// DescribeBroker lists every broker key with its effective value, and then the unknown keys. It
// hides passwords and the values of unknown keys.
func DescribeBroker(broker BrokerLayers) []Entry {
	entries := make([]Entry, 0, len(brokerKeys.ordered))
	for i := range brokerKeys.ordered {
		entry := brokerKeys.ordered[i].describe(broker)
		if !onlyDynamic[entry.Name] || entry.Source != SourceDefault {
			entries = append(entries, entry)
		}
	}
	unknown := map[string]string{}
	for _, layer := range broker.layers() {
		for name, value := range layer.values {
			if brokerKeys.byName[name] == nil {
				unknown[name] = value
			}
		}
	}
	for _, name := range sortedKeys(unknown) {
		k := key{name: name, typ: Password, fallback: unset}
		_, _, known := listenerKey(name)
		if known != nil { // kafka-configs refuses every change while a dynamic value is hidden
			k.typ, k.support, k.text = known.typ, known.support, known.text
		}
		entry := k.describe(broker)
		if known == nil {
			entry.Type = 0
		}
		entry.ReadOnly = true // Apache's broker says so even of a listener's keys that can be changed
		entries = append(entries, entry)
	}
	return entries
}

// onlyDynamic holds the keys that Kafka does not accept in server.properties. Kafka describes them
// only if they are set, and then as read-only.
var onlyDynamic = map[string]bool{
	"leader.replication.throttled.rate": true, "follower.replication.throttled.rate": true, "replica.alter.log.dirs.io.max.bytes.per.second": true,
}

func (k *key) describe(broker BrokerLayers) Entry {
	entry := Entry{Name: k.name, Type: k.typ, ReadOnly: k.dynamic == readOnly || onlyDynamic[k.name], Sensitive: k.typ == Password, Source: SourceDefault, Doc: k.doc()}
	add := func(name, value string, source Source) {
		synonym := Synonym{Name: name, Source: source}
		if !entry.Sensitive {
			synonym.Value = &value
		}
		entry.Synonyms = append(entry.Synonyms, synonym)
	}
	for _, layer := range broker.layers() {
		for _, name := range k.brokerSynonyms() {
			if value, found := layer.values[name]; found {
				add(name, value, layer.source)
			}
		}
	}
	for _, name := range k.brokerSynonyms() {
		if known := brokerKeys.byName[name]; known != nil && known.fallback != unset {
			add(name, known.fallback, SourceDefault)
		}
	}
	for len(entry.Synonyms) > 0 && entry.Synonyms[0].Name != k.name {
		entry.Synonyms = entry.Synonyms[1:] // as for topics: see shown
	}
	if len(entry.Synonyms) > 0 {
		entry.Source, entry.Value = entry.Synonyms[0].Source, entry.Synonyms[0].Value
	}
	return entry
}

// doc returns the key's line of text. It says so if the key has no effect.
func (k *key) doc() string {
	switch k.support {
	case noEffect:
		return "Known to Kafka, no effect here: it " + k.text + "."
	case security:
		return "Security, not enforced yet: it " + k.text + "."
	}
	return k.text
}

// brokerSynonyms returns the broker keys that can set this key's value, the key itself first
// (DynamicBrokerConfig.brokerConfigSynonyms).
func (k *key) brokerSynonyms() []string {
	switch k.name {
	case "log.roll.ms":
		return []string{"log.roll.ms", "log.roll.hours"}
	case "log.roll.jitter.ms":
		return []string{"log.roll.jitter.ms", "log.roll.jitter.hours"}
	case "log.flush.interval.ms":
		return []string{"log.flush.interval.ms", "log.flush.scheduler.interval.ms"}
	case "log.retention.ms":
		return []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"}
	}
	if _, _, general := listenerKey(k.name); general != nil {
		return []string{k.name, general.name}
	}
	return []string{k.name}
}

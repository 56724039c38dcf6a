package config

import (
	"strconv"
	"strings"
)

// Effective returns every topic key with its effective value. That is the topic's own value, else
// the value of the broker's layers through the key's synonyms, else the default. Values of broker
// keys in another unit are converted (log.retention.hours to milliseconds).
func Effective(broker BrokerLayers, topic map[string]string) map[string]string {
	values := make(map[string]string, len(topicKeys))
	for i := range topicKeys {
		k := &topicKeys[i]
		if chain := k.chain(broker, topic); len(chain) > 0 && chain[0].Value != nil {
			values[k.name] = k.convert(chain[0])
		}
	}
	return values
}

// chain lists the places that give a topic key a value, the effective one first.
func (k *topicKey) chain(broker BrokerLayers, topic map[string]string) []Synonym {
	var chain []Synonym
	if value, found := topic[k.name]; found {
		chain = append(chain, Synonym{k.name, &value, SourceDynamicTopic})
	}
	for _, layer := range broker.layers() {
		for _, synonym := range k.synonyms {
			if value, found := layer.values[synonym.name]; found && brokerKeys.byName[synonym.name].isValid(value) {
				chain = append(chain, Synonym{synonym.name, &value, layer.source})
			}
		}
	}
	for _, synonym := range k.synonyms {
		if fallback := brokerKeys.byName[synonym.name].fallback; fallback != unset {
			chain = append(chain, Synonym{synonym.name, &fallback, SourceDefault})
		}
	}
	if len(k.synonyms) == 0 {
		fallback := k.fallback
		chain = append(chain, Synonym{k.name, &fallback, SourceDefault})
	}
	return chain
}

// isValid reports whether a value can be used. Invalid values in the broker's layers are skipped,
// as in Kafka.
func (k *key) isValid(value string) bool {
	reason, _ := k.examine(value)
	return reason == ""
}

// convert converts a synonym's value to the topic key's unit. A negative retention.ms becomes -1,
// which means no limit. A value that is too large for the unit becomes the largest.
func (k *topicKey) convert(from Synonym) string {
	value := strings.TrimSpace(*from.Value)
	factor := int64(1)
	if from.Source != SourceDynamicTopic {
		for _, synonym := range k.synonyms {
			if synonym.name == from.Name {
				factor = synonym.factor
			}
		}
	}
	number, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return value
	}
	if number < 0 && k.name == "retention.ms" {
		return "-1"
	}
	if factor == 1 {
		return value
	}
	if number > 0 && number > (1<<63-1)/factor {
		return longMax
	}
	return strconv.FormatInt(number*factor, 10)
}

// ValidateTopic checks a topic's own settings, unknown keys included. The error is a
// Problems, to be answered with INVALID_CONFIG.
func ValidateTopic(topic map[string]string) error {
	return topicProblems(Effective(BrokerLayers{}, topic), topic).err()
}

// topicProblems checks a topic's own values, and effective values that constrain each other.
func topicProblems(effective, topic map[string]string) Problems {
	var problems Problems
	for _, name := range sortedKeys(topic) {
		k := topicKeyNamed(name)
		if k == nil {
			problems.add(name, topic[name], "no such topic key", suggestTopicKey(name))
			continue
		}
		if reason, remedy := k.examine(topic[name]); reason != "" {
			problems.add(name, topic[name], reason, remedy)
		}
	}
	if len(problems) > 0 {
		return problems
	}
	whole := func(name string) int64 {
		value, _ := strconv.ParseInt(effective[name], 10, 64)
		return value
	}
	if whole("min.compaction.lag.ms") > whole("max.compaction.lag.ms") {
		problems.add("min.compaction.lag.ms", effective["min.compaction.lag.ms"], "is above max.compaction.lag.ms",
			"give at most "+effective["max.compaction.lag.ms"])
	}
	return problems
}

func topicKeyNamed(name string) *topicKey {
	for i := range topicKeys {
		if topicKeys[i].name == name {
			return &topicKeys[i]
		}
	}
	return nil
}

func suggestTopicKey(name string) string {
	near := nearest(name, func(yield func(string)) {
		for i := range topicKeys {
			yield(topicKeys[i].name)
			for _, synonym := range topicKeys[i].synonyms {
				yield(synonym.name)
			}
		}
	})
	for i := range topicKeys {
		for _, synonym := range topicKeys[i].synonyms {
			if synonym.name == near {
				near = topicKeys[i].name // the broker's name was used for a topic
			}
		}
	}
	if near == "" {
		return "see the list of topic configs"
	}
	return "did you mean " + near + "?"
}

// TopicValues is Effective without Java's spellings of lists and fractions. Like Kafka, it skips invalid values of
// the topic, which a znode can have if it was written by hand or by a newer Kafka. The error reports them, and
// the values are usable anyway.
func TopicValues(broker BrokerLayers, topic map[string]string) (map[string]string, error) {
	valid, err := usable(topic)
	values := Effective(broker, valid)
	values["cleanup.policy"] = strings.Join(list(values["cleanup.policy"]), ",")
	values["min.cleanable.dirty.ratio"] = javaDouble(values["min.cleanable.dirty.ratio"])
	return values, err
}

// usable returns the valid values of a topic, and an error that reports the others.
func usable(topic map[string]string) (map[string]string, error) {
	err := ValidateTopic(topic)
	if err == nil {
		return topic, nil
	}
	valid := make(map[string]string, len(topic))
	for name, value := range topic {
		if ValidateTopic(map[string]string{name: value}) == nil {
			valid[name] = value
		}
	}
	return valid, err
}

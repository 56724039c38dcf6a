package kafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestDynamicBrokerSettings sets every key of a broker to its current value, which shows which keys
// are dynamic, for one broker and for all. Then it changes some, and compares the described
// settings.
func TestDynamicBrokerSettings(t *testing.T) {
	p := startPair(t, 1, nil)
	values := map[string]string{"leader.replication.throttled.rate": "1000", "follower.replication.throttled.rate": "1000", "replica.alter.log.dirs.io.max.bytes.per.second": "1000"}
	for _, s := range p.sides() {
		for _, entry := range s.settings(t, "1") {
			if entry.Value != nil {
				values[entry.Name] = *entry.Value
			}
		}
	}
	for _, stores := range []string{"ssl.keystore.type", "ssl.truststore.type"} {
		delete(values, stores) // Apache's broker wants the name of a listener before these
	}
	delete(values, "cordoned.log.dirs") // of Kafka 4; Kafka 3.9 stores any unknown key
	compare := func(entity, name, value string, validateOnly bool) {
		t.Helper()
		if theirs, ours := p.reference.set(t, entity, name, value, validateOnly), p.candidate.set(t, entity, name, value, validateOnly); theirs != ours {
			t.Errorf("%s=%s for broker %q: Apache %d, understudy %d", name, value, entity, theirs, ours)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		compare("1", name, values[name], true)
		compare("", name, values[name], true)
	}
	for _, name := range []string{"num.io.threads", "num.network.threads", "num.replica.fetchers", "background.threads"} {
		for _, value := range []string{"0", "1", "2", "3", "4", "5", "6", "7", "16", "17", "20", "21", "x"} {
			compare("1", name, value, true)
		}
	}
	for _, name := range []string{"leader.replication.throttled.rate", "log.retention.ms", "log.roll.jitter.ms", "log.cleanup.policy", "unclean.leader.election.enable", "num.io.threads"} {
		for _, value := range []string{"5", "delete", "true", "9"} {
			compare("1", name, value, false)
			compare("", name, value, false)
		}
	}
	for _, entity := range []string{"1", ""} {
		described := func(s *side) string {
			var lines []string
			for _, entry := range s.settings(t, entity) {
				if entry.Source != kmsg.ConfigSourceStaticBrokerConfig && entry.Source != kmsg.ConfigSourceDefaultConfig {
					lines = append(lines, settingText(entry))
				}
			}
			slices.Sort(lines)
			return strings.Join(lines, "\n")
		}
		var theirs, ours string
		if err := p.candidate.await("the same settings", func() bool {
			theirs, ours = described(p.reference), described(p.candidate)
			return theirs == ours && strings.Contains(ours, "num.io.threads")
		}); err != nil {
			t.Errorf("%v: broker %q\nApache\n%s\nunderstudy\n%s", err, entity, theirs, ours)
		}
	}
}

func settingText(entry kmsg.DescribeConfigsResponseResourceConfig) string {
	text := func(value *string) string {
		if value == nil {
			return "null"
		}
		return *value
	}
	line := fmt.Sprintf("%s=%s source %d, read-only %v, sensitive %v, type %d", entry.Name, text(entry.Value), entry.Source, entry.ReadOnly, entry.IsSensitive, entry.ConfigType)
	for _, synonym := range entry.ConfigSynonyms {
		line += fmt.Sprintf("; %s=%s from %d", synonym.Name, text(synonym.Value), synonym.Source)
	}
	return line
}

// settings describes a broker, or with "" the settings for all brokers.
func (s *side) settings(t *testing.T, entity string) []kmsg.DescribeConfigsResponseResourceConfig {
	t.Helper()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Version, request.IncludeSynonyms = 4, true
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBroker, entity
	request.Resources = append(request.Resources, resource)
	response, err := s.ask(1, request)
	if err != nil {
		t.Fatal(err)
	}
	return response.(*kmsg.DescribeConfigsResponse).Resources[0].Configs
}

// set changes a setting and returns the error code.
func (s *side) set(t *testing.T, entity, name, value string, validateOnly bool) int16 {
	t.Helper()
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Version, request.ValidateOnly = 1, validateOnly
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBroker, entity
	resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}}
	request.Resources = append(request.Resources, resource)
	response, err := s.ask(1, request)
	if err != nil {
		t.Fatal(err)
	}
	return response.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
}

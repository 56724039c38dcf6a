package faults

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// names is what a request names.
type names struct {
	topics               []string // in their order, each once
	partitions           map[partition]bool
	groups, transactions map[string]bool

	seen      map[string]bool // topics
	topicName func(id [16]byte) string
}

type partition struct {
	topic  string
	number int32
}

// namesOf searches a request. topicName resolves the ids of topics.
func namesOf(body kmsg.Request, topicName func(id [16]byte) string) *names {
	n := &names{
		partitions: map[partition]bool{}, groups: map[string]bool{}, transactions: map[string]bool{},
		seen: map[string]bool{"": true}, topicName: topicName,
	}
	n.search(reflect.ValueOf(body), "", "")
	return n
}

// search notes the names in a field of a request. topic is that of the part to which the field belongs.
func (n *names) search(value reflect.Value, field, topic string) {
	is := func(fields ...string) bool { return slices.Contains(fields, field) }
	switch value.Kind() {
	case reflect.Pointer:
		if !value.IsNil() {
			n.search(value.Elem(), field, topic)
		}
	case reflect.Struct:
		if own := topicOf(value, n.topicName); own != "" {
			topic = own
			n.addTopic(topic)
		}
		for i := range value.NumField() {
			if inner := value.Type().Field(i); inner.IsExported() && inner.Name != "ForgottenTopics" {
				n.search(value.Field(i), inner.Name, topic)
			}
		}
	case reflect.Slice:
		for i := 0; value.Type().Elem().Kind() != reflect.Uint8 && i < value.Len(); i++ { // not records, and the like
			n.search(value.Index(i), field, topic)
		}
	case reflect.Int32:
		if is("Partition", "Partitions") {
			n.partitions[partition{topic, int32(value.Int())}] = true
		}
	case reflect.String:
		if is("Topics", "TopicNames", "SubscribedTopicNames") {
			n.addTopic(value.String())
		}
		if is("Group", "Groups", "CoordinatorKey", "CoordinatorKeys") {
			n.groups[value.String()] = true
		}
		if is("TransactionalID", "TransactionalIDs", "CoordinatorKey", "CoordinatorKeys") {
			n.transactions[value.String()] = true
		}
	}
}

func (n *names) addTopic(name string) {
	if !n.seen[name] {
		n.seen[name] = true
		n.topics = append(n.topics, name)
	}
}

// topicOf returns the topic that a part of a request or response has as a name or an id, or "".
func topicOf(part reflect.Value, topicName func(id [16]byte) string) string {
	if name := reflect.Indirect(part.FieldByName("Topic")); name.Kind() == reflect.String && name.String() != "" {
		return name.String()
	}
	if field := part.FieldByName("TopicID"); field.IsValid() && !field.IsZero() {
		if id, ok := field.Interface().([16]byte); ok {
			return topicName(id)
		}
	}
	return ""
}

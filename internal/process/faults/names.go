package faults

import (
	"fmt"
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
		if is("TransactionID", "TransactionalID", "TransactionalIDs", "CoordinatorKey", "CoordinatorKeys") {
			n.transactions[value.String()] = true
		}
	}
}

// Check returns an error if a rule selects by something that its type of requests never names.
func (r *Rule) Check() error {
	if r.Request == AnyRequest {
		return nil
	}
	sample := kmsg.RequestForKey(r.Request)
	fillSample(reflect.ValueOf(sample).Elem())
	has := namesOf(sample, func([16]byte) string { return "" })
	var what string
	switch {
	case r.Topic != "" && len(has.topics) == 0:
		what = "topic"
	case r.Partition != nil && len(has.partitions) == 0:
		what = "partition"
	case r.Group != "" && len(has.groups) == 0:
		what = "group"
	case r.TransactionalID != "" && len(has.transactions) == 0:
		what = "transactionalId"
	default:
		return nil
	}
	return fmt.Errorf("%s names no %s, so the fault would never happen: select by client or broker", kmsg.NameForKey(r.Request), what)
}

// fillSample gives each list of a request an element, and each text a value.
func fillSample(value reflect.Value) {
	switch {
	case !value.CanSet():
	case value.Type() == reflect.TypeFor[kmsg.ConfigResourceType]():
		value.SetInt(int64(kmsg.ConfigResourceTypeTopic))
	case value.Kind() == reflect.String:
		value.SetString("sample")
	case value.Kind() == reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		fillSample(value.Elem())
	case value.Kind() == reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		fillSample(value.Index(0))
	case value.Kind() == reflect.Struct:
		for i := range value.NumField() {
			fillSample(value.Field(i))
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
	kind, name := part.FieldByName("ResourceType"), part.FieldByName("ResourceName")
	if kind.IsValid() && kind.Interface() == any(kmsg.ConfigResourceTypeTopic) {
		return name.String()
	}
	if field := part.FieldByName("TopicID"); field.IsValid() && !field.IsZero() {
		if id, ok := field.Interface().([16]byte); ok {
			return topicName(id)
		}
	}
	return ""
}

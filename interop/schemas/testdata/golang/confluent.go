package main

import (
	"errors"
	"strings"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/rest"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"github.com/jhump/protoreflect/desc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/dynamicpb"
)

type confluent struct {
	registry schemaregistry.Client
	producer *kafka.Producer
}

func newConfluent() client {
	return confluent{
		must(schemaregistry.NewClient(schemaregistry.NewConfig(plan.Registry))),
		must(kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": plan.Brokers, "enable.idempotence": true})),
	}
}

// described keeps the serializer from taking the descriptor of an earlier message with the same name.
type described struct{ *dynamicpb.Message }

func (d described) GetMessageDescriptor() *desc.MessageDescriptor {
	return must(desc.WrapMessage(d.Descriptor()))
}

func (c confluent) encode(topic string, version int) ([]byte, error) {
	if topic == "protobuf" {
		return must(protobuf.NewSerializer(c.registry, serde.ValueSerde, protobuf.NewSerializerConfig())).Serialize(topic, described{message(version)})
	}
	// These serializers would derive a schema from the type of the value.
	id, err := c.registry.Register(topic+"-value", schemaregistry.SchemaInfo{SchemaType: strings.ToUpper(topic), Schema: plan.Schemas[topic][version]}, false)
	if err != nil {
		return nil, err
	}
	config, value := *serde.NewSerializerConfig(), orderOf(plan.Values[version])
	config.AutoRegisterSchemas, config.UseSchemaID = false, id
	if topic == "avro" {
		return must(avrov2.NewSerializer(c.registry, serde.ValueSerde, &avrov2.SerializerConfig{SerializerConfig: config})).Serialize(topic, &value)
	}
	validating := &jsonschema.SerializerConfig{SerializerConfig: config, EnableValidation: true}
	return must(jsonschema.NewSerializer(c.registry, serde.ValueSerde, validating)).Serialize(topic, &value)
}

func (c confluent) write(topic string, version int) error {
	data, err := c.encode(topic, version)
	if err != nil {
		return err
	}
	delivered := make(chan kafka.Event, 1)
	check(c.producer.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &topic}, Value: data}, delivered))
	return (<-delivered).(*kafka.Message).TopicPartition.Error
}

func (confluent) isIncompatible(err error) bool {
	refusal, ok := errors.AsType[*rest.Error](err)
	return ok && refusal.Code == 40901
}

func (confluent) read(count int) map[string][]order {
	fresh := must(schemaregistry.NewClient(schemaregistry.NewConfig(plan.Registry)))
	fromAvro := must(avrov2.NewDeserializer(fresh, serde.ValueSerde, avrov2.NewDeserializerConfig()))
	fromJSON := must(jsonschema.NewDeserializer(fresh, serde.ValueSerde, jsonschema.NewDeserializerConfig()))
	fromProtobuf := must(protobuf.NewDeserializer(fresh, serde.ValueSerde, protobuf.NewDeserializerConfig()))
	consumer := must(kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": plan.Brokers, "group.id": "readers", "auto.offset.reset": "earliest"}))
	defer consumer.Close()
	check(consumer.SubscribeTopics(topics, nil))
	got := map[string][]order{}
	for count > 0 {
		record, err := consumer.ReadMessage(time.Minute)
		if failure, ok := errors.AsType[kafka.Error](err); ok && failure.Code() == kafka.ErrTransport {
			continue // it is about the killed broker
		}
		check(err)
		var value order
		topic := *record.TopicPartition.Topic
		switch topic {
		case "avro":
			check(fromAvro.DeserializeInto(topic, record.Value, &value))
		case "json":
			check(fromJSON.DeserializeInto(topic, record.Value, &value))
		default:
			newest := message(1)
			check(fromProtobuf.DeserializeInto(topic, record.Value, newest))
			value = orderOf(must(protojson.Marshal(newest)))
		}
		got[topic] = append(got[topic], value)
		count--
	}
	return got
}

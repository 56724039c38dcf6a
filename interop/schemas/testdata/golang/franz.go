package main

import (
	"context"
	"errors"
	"log"
	"strings"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// franz has no formats of its own: its package sr has the registry's interface, and the bytes before the data.
type franz struct {
	registry *sr.Client
	kafka    *kgo.Client
	header   *sr.ConfluentHeader
}

func newFranz() client {
	return franz{must(sr.NewClient(sr.URLs(plan.Registry))), must(kgo.NewClient(kgo.SeedBrokers(strings.Split(plan.Brokers, ",")...))), new(sr.ConfluentHeader)}
}

var types = map[string]sr.SchemaType{"avro": sr.TypeAvro, "json": sr.TypeJSON, "protobuf": sr.TypeProtobuf}

func (f franz) write(topic string, version int) error {
	ctx, schema := context.Background(), sr.Schema{Type: types[topic], Schema: plan.Schemas[topic][version]}
	if version > 0 {
		verdict := must(f.registry.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), topic+"-value", -1, schema))
		if verdict.Is != (version == 1) || !verdict.Is && len(verdict.Messages) == 0 {
			log.Fatalf("%s: the verdict on schema %d is %+v", topic, version, verdict)
		}
	}
	created, err := f.registry.CreateSchema(ctx, topic+"-value", schema)
	if err != nil {
		return err
	}
	data, indexes := []byte(plan.Values[version]), []int(nil)
	switch topic {
	case "avro":
		data = must(avro.Marshal(avro.MustParse(created.Schema.Schema), orderOf(data)))
	case "protobuf":
		data, indexes = must(proto.Marshal(message(version))), []int{0}
	}
	value := append(must(f.header.AppendEncode(nil, created.ID, indexes)), data...)
	return f.kafka.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr()
}

func (franz) isIncompatible(err error) bool {
	refusal, ok := errors.AsType[*sr.ResponseError](err)
	return ok && refusal.StatusCode == 409
}

func (f franz) read(count int) map[string][]order {
	f.kafka.AddConsumeTopics(topics...)
	got := map[string][]order{}
	for count > 0 {
		fetches := f.kafka.PollFetches(context.Background())
		check(fetches.Err())
		for _, record := range fetches.Records() {
			got[record.Topic] = append(got[record.Topic], f.decode(record.Value))
			count--
		}
	}
	return got
}

func (f franz) decode(value []byte) (o order) {
	id, data, err := f.header.DecodeID(value)
	check(err)
	switch schema := must(f.registry.SchemaByID(context.Background(), id)); schema.Type {
	case sr.TypeAvro:
		check(avro.Unmarshal(avro.MustParse(schema.Schema), data, &o))
		return o
	case sr.TypeProtobuf:
		_, data, err = f.header.DecodeIndex(data, 1)
		newest := message(1)
		check(errors.Join(err, proto.Unmarshal(data, newest)))
		return orderOf(must(protojson.Marshal(newest)))
	}
	return orderOf(data)
}

// Command golang carries out the plan of schemas_test.go with Confluent's client or with franz-go, as its argument says.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

var plan struct {
	Brokers, Registry, Kill string
	Schemas                 map[string][3]string
	Descriptors             [3][]byte
	Values                  [3]json.RawMessage
}

var topics = []string{"avro", "json", "protobuf"}

type client interface {
	write(topic string, version int) error
	isIncompatible(err error) bool
	read(count int) map[string][]order // by topic, with an empty cache of schemas
}

func main() {
	check(json.NewDecoder(os.Stdin).Decode(&plan))
	c := map[string]func() client{"confluent": newConfluent, "franz": newFranz}[os.Args[1]]()
	for _, topic := range topics {
		check(c.write(topic, 0))
	}
	check(must(http.Get(plan.Kill)).Body.Close())
	for _, topic := range topics {
		check(c.write(topic, 1))
		refusal := c.write(topic, 2)
		if !c.isIncompatible(refusal) {
			log.Fatalf("%s: the answer to the incompatible schema is %v", topic, refusal)
		}
		fmt.Println(topic, refusal)
	}
	got := c.read(2 * len(topics))
	for _, topic := range topics {
		if !slices.Equal(got[topic], []order{orderOf(plan.Values[0]), orderOf(plan.Values[1])}) {
			log.Fatalf("%s has %v", topic, got[topic])
		}
	}
}

// order fits the first two versions in Avro and JSON.
type order struct {
	Item  string `avro:"item" json:"item"`
	Count int    `avro:"count" json:"count,omitempty"`
}

func orderOf(text []byte) (o order) {
	check(json.Unmarshal(text, &o))
	return o
}

// message returns the value of a version in Protobuf.
func message(version int) *dynamicpb.Message {
	var file descriptorpb.FileDescriptorProto
	check(proto.Unmarshal(plan.Descriptors[version], &file))
	made := dynamicpb.NewMessage(must(protodesc.NewFile(&file, nil)).Messages().Get(0))
	check(protojson.Unmarshal(plan.Values[version], made))
	return made
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"

	"understudy"
	"understudy/internal/platform/port"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
)

// fixtureBrokersMax turns a mistaken number into an error, before it uses up the machine's ports.
const fixtureBrokersMax = 100

// fixtureOptions is the argument of the request start.
type fixtureOptions struct {
	Brokers        int
	Settings       fixtureSettings
	Topics         []fixtureTopic
	Ports          []int // of the first listener
	ZooKeeperPort  int
	Listeners      []fixtureListener
	Users          map[string]string
	SchemaRegistry fixtureRegistry
}

// readFixtureOptions returns the cluster and the topics that a fixture begins with.
func readFixtureOptions(text []byte) (understudy.Config, []understudy.Topic, error) {
	options := fixtureOptions{Brokers: 1}
	if err := decodeStrictly(bytes.NewReader(text), &options); err != nil {
		return understudy.Config{}, nil, fmt.Errorf("the options are brokers, topics, settings, ports, zookeeperPort, listeners, users and schemaRegistry: %w", err)
	}
	if options.Brokers < 1 || options.Brokers > fixtureBrokersMax {
		return understudy.Config{}, nil, fmt.Errorf("%d brokers: give 1 to %d", options.Brokers, fixtureBrokersMax)
	}
	if err := config.CheckBrokerKeys(options.Settings); err != nil {
		return understudy.Config{}, nil, err
	}
	for _, key := range []string{"node.id", "log.dir", "log.dirs", "zookeeper.connect"} {
		if _, given := options.Settings[key]; given {
			return understudy.Config{}, nil, fmt.Errorf("%s: a temporary cluster sets this key itself; remove it", key)
		}
	}
	listeners, err := options.listeners()
	if err != nil {
		return understudy.Config{}, nil, err
	}
	properties := fixtureDefaults(options.Brokers)
	maps.Copy(properties, options.Settings)
	var topics []understudy.Topic
	if options.Brokers > 1 { // after a kill, there may be too few brokers to create them
		topics = []understudy.Topic{{Name: cluster.OffsetsTopic}, {Name: cluster.TransactionsTopic}}
	}
	for _, topic := range options.Topics {
		topics = append(topics, understudy.Topic{Name: topic.Name, Partitions: topic.Partitions, Replicas: topic.Replicas, Properties: topic.Settings})
	}
	return understudy.Config{
		Brokers: options.Brokers, Properties: properties, Faults: true,
		Listeners: listeners, Users: options.Users, ZooKeeper: port.Local(options.ZooKeeperPort), SchemaRegistry: string(options.SchemaRegistry),
	}, topics, nil
}

// listeners gives the option ports to the first listener.
func (o *fixtureOptions) listeners() ([]understudy.Listener, error) {
	var listeners []understudy.Listener
	for _, one := range o.Listeners {
		listeners = append(listeners, understudy.Listener(one))
	}
	switch {
	case len(o.Ports) == 0:
	case len(listeners) == 0:
		listeners = []understudy.Listener{{Ports: o.Ports}}
	case len(listeners[0].Ports) > 0:
		return nil, errors.New("the option ports is for the first listener, which has ports of its own: remove one of the two")
	default:
		listeners[0].Ports = o.Ports
	}
	return listeners, nil
}

// fixtureDefaults let writes continue while a partition has a replica that runs.
func fixtureDefaults(brokers int) map[string]string {
	replicas := strconv.Itoa(min(brokers, 3))
	return map[string]string{
		"default.replication.factor":    replicas,
		"transaction.state.log.min.isr": "1",
		// Kafka's 50 partitions would double the time of a short test.
		"offsets.topic.num.partitions":         replicas,
		"transaction.state.log.num.partitions": replicas,
	}
}

// fixtureSettings also takes numbers and booleans, in their spelling of JSON.
type fixtureSettings map[string]string

func (s *fixtureSettings) UnmarshalJSON(text []byte) error {
	var values map[string]json.RawMessage
	if json.Unmarshal(text, &values) != nil {
		return fmt.Errorf("settings are keys with values, not %.40s", text)
	}
	*s = fixtureSettings{}
	for key, raw := range values {
		value := string(raw)
		switch raw[0] {
		case '"':
			_ = json.Unmarshal(raw, &value) // it is valid
		case '[', '{', 'n':
			return fmt.Errorf("the setting %s needs a text, a number or a boolean", key)
		}
		(*s)[key] = value
	}
	return nil
}

// fixtureTopic is an object, or only a name.
type fixtureTopic struct {
	Name                 string
	Partitions, Replicas int
	Settings             fixtureSettings
}

func (t *fixtureTopic) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, &t.Name) == nil {
		return nil
	}
	type fields fixtureTopic
	if err := decodeStrictly(bytes.NewReader(text), (*fields)(t)); err != nil {
		return fmt.Errorf("a topic is a name, or has name, partitions, replicas and settings: %w", err)
	}
	return nil
}

// fixtureListener is an object, or only a protocol.
type fixtureListener understudy.Listener

func (l *fixtureListener) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, &l.Protocol) == nil {
		return nil
	}
	if err := decodeStrictly(bytes.NewReader(text), (*understudy.Listener)(l)); err != nil {
		return fmt.Errorf("a listener is a protocol, or has protocol, name and ports: %w", err)
	}
	return nil
}

// fixtureRegistry is the address of the schema registry. It is given as a port, or as a boolean for a free port or none.
type fixtureRegistry string

func (r *fixtureRegistry) UnmarshalJSON(text []byte) error {
	var on bool
	var number int
	if json.Unmarshal(text, &on) == nil && !on {
		return nil
	}
	if !on && json.Unmarshal(text, &number) != nil {
		return fmt.Errorf("the schema registry is true, false or a port, not %.40s", text)
	}
	*r = fixtureRegistry(port.Local(number))
	return nil
}

// decodeStrictly refuses unknown fields, and names a wrong type without Go's words.
func decodeStrictly(from io.Reader, into any) error {
	decoder := json.NewDecoder(from)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%s cannot be this %s", cmp.Or(strings.ToLower(strings.TrimPrefix(wrong.Field, "Fault.")), "it"), wrong.Value)
	}
	return err
}

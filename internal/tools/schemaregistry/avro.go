package schemaregistry

import (
	"fmt"

	"github.com/twmb/avro"
)

// parseAvro parses the last of some schemas, which may use the types of those before it.
func parseAvro(sources []source) (*schema, error) {
	var types avro.SchemaCache
	var parsed *avro.Schema
	anyName := avro.WithLaxNames(func(string) error { return nil }) // the registry has accepted the names
	for _, one := range sources {
		var err error
		if parsed, err = types.Parse(one.Text, anyName); err != nil {
			return nil, fmt.Errorf("it cannot be read: %w", err)
		}
	}
	if parsed.Root().Type == "bytes" { // Confluent's serializers write these without their length
		return &schema{"Avro", func(data []byte) ([]byte, error) { return avro.MustParse(`"bytes"`).EncodeJSON(data) }}, nil
	}
	return &schema{"Avro", func(data []byte) ([]byte, error) {
		var value any
		rest, err := parsed.Decode(data, &value, avro.TaggedUnions()) // the tags make EncodeJSON take the same branches
		if err != nil {
			return nil, err
		}
		if len(rest) > 0 {
			return nil, fmt.Errorf("%d bytes are left over", len(rest))
		}
		return parsed.EncodeJSON(value)
	}}, nil
}

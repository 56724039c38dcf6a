package schemaregistry

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Decoded is a key or a value as JSON.
type Decoded struct {
	Schema string // its id or GUID
	Format string // Avro, Protobuf or JSON
	JSON   []byte // one line
}

// schema decodes what follows the id.
type schema struct {
	format string
	decode func(data []byte) (asJSON []byte, err error)
}

// schemaID is a number, or a GUID if that is 0.
type schemaID struct {
	number int32
	guid   [16]byte
	// subject selects the context of a number: each context of a registry counts its own.
	subject string
}

func (id schemaID) String() string {
	if id.number != 0 {
		return strconv.Itoa(int(id.number))
	}
	g := id.guid
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func (id schemaID) path() string {
	if id.subject != "" {
		return "/schemas/ids/" + id.String() + "?subject=" + url.QueryEscape(id.subject)
	}
	if id.number != 0 {
		return "/schemas/ids/" + id.String()
	}
	return "/schemas/guids/" + id.String()
}

// cutID reads the id at the beginning of data. Registries count from 1, so small binary numbers name no schema.
func cutID(data []byte) (id schemaID, rest []byte, ok bool) {
	switch {
	case len(data) >= 5 && data[0] == 0:
		id.number = int32(binary.BigEndian.Uint32(data[1:]))
		return id, data[5:], id.number > 0
	case len(data) >= 17 && data[0] == 1:
		return schemaID{guid: [16]byte(data[1:])}, data[17:], true
	}
	return id, nil, false
}

// Key decodes the key of a record. It returns nil if the key names no schema.
func (c *Client) Key(ctx context.Context, record *kgo.Record) (*Decoded, error) {
	return c.decode(ctx, record, record.Key, "key")
}

// Value is like Key for the value.
func (c *Client) Value(ctx context.Context, record *kgo.Record) (*Decoded, error) {
	return c.decode(ctx, record, record.Value, "value")
}

// NamesSchema reports whether the key or the value of a record seems to name a schema.
func NamesSchema(record *kgo.Record) bool {
	_, _, key := idOf(record, record.Key, "key")
	_, _, value := idOf(record, record.Value, "value")
	return key || value
}

// idOf finds the id of a key or a value, before its data or in a header.
func idOf(record *kgo.Record, data []byte, part string) (id schemaID, payload []byte, named bool) {
	if data == nil {
		return id, nil, false
	}
	id, payload, named = cutID(data)
	for _, header := range record.Headers { // the last one counts
		if header.Key == "__"+part+"_schema_id" {
			id, payload, named = cutID(header.Value)
			payload = slices.Concat(payload, data) // the header has the message indexes, too
		}
	}
	return id, payload, named
}

func (c *Client) decode(ctx context.Context, record *kgo.Record, data []byte, part string) (*Decoded, error) {
	if c == nil {
		return nil, nil
	}
	id, payload, named := idOf(record, data, part)
	if !named {
		return nil, nil
	}
	if id.number != 0 && record.Topic != "" {
		id.subject = record.Topic + "-" + part
	}
	found, err := c.schema(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("schema %v: %w", id, err)
	}
	asJSON, err := found.decode(payload)
	if err != nil {
		return nil, fmt.Errorf("schema %v: %w: the data do not fit this %s schema: %w", id, ErrNoFit, found.format, err)
	}
	return &Decoded{id.String(), found.format, asJSON}, nil
}

// Inspect returns what data reveal without a registry: the number of the schema that they seem to name, and their
// JSON if they are a JSON object or array. It returns nil if they name none.
func Inspect(data []byte) *Decoded {
	id, payload, named := cutID(data)
	if !named || id.number == 0 {
		return nil
	}
	if asJSON, err := decodeJSON(payload); err == nil && (asJSON[0] == '{' || asJSON[0] == '[') {
		return &Decoded{id.String(), "JSON", asJSON}
	}
	return &Decoded{Schema: id.String()}
}

func decodeJSON(data []byte) ([]byte, error) {
	if !utf8.Valid(data) {
		return nil, errors.New("they are not UTF-8")
	}
	var compact bytes.Buffer
	err := json.Compact(&compact, data)
	return compact.Bytes(), err
}

package catalog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// Record is a record of the topic. docs/internals/file-formats.md lists the kinds.
type Record struct {
	Key, Value []byte // a nil Value is a tombstone
}

// The values of keytype. Confluent's reader dies of one that it does not know, so ours are NOOP with a further field.
const (
	schemaKey        = "SCHEMA"
	configKey        = "CONFIG"
	modeKey          = "MODE"
	deleteSubjectKey = "DELETE_SUBJECT"
	clearSubjectKey  = "CLEAR_SUBJECT"
	contextKey       = "CONTEXT"
	noopKey          = "NOOP"

	tenant = "default"
)

// key has the fields of all kinds of keys, in Confluent's order.
type key struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	Tenant  string `json:"tenant,omitempty"`
	Context string `json:"context,omitempty"`
	Magic   int    `json:"magic"`
	// HighestIDOf is the context whose highest id a NOOP keeps, which compaction would lose after a deletion.
	HighestIDOf string `json:"highestIdOf,omitempty"`
}

func (p place) key() key {
	return key{Type: schemaKey, Subject: p.subject, Version: p.number, Magic: 1}
}

type schemaValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	Content
	Deleted bool `json:"deleted"`
}

// smallValue has the fields of the values of MODE, DELETE_SUBJECT, CONTEXT and NOOP.
type smallValue struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	Mode    string `json:"mode,omitempty"`
	Tenant  string `json:"tenant,omitempty"`
	Context string `json:"context,omitempty"`
	ID      int32  `json:"id,omitempty"`
}

// encode writes JSON as Java does: without escapes for HTML.
func encode(value any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(fmt.Sprintf("encode %T: %v", value, err))
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

func put(k key, value any) Record { return Record{encode(k), encode(value)} }

func (v *version) record(deleted bool) Record {
	return put(v.key(), schemaValue{v.subject, v.number, v.schema.id, v.schema.Content, deleted})
}

// tombstones deletes a key in each spelling that the topic has.
func (c *Catalog) tombstones(k key) []Record {
	records := []Record{{Key: encode(k)}}
	for _, spelling := range c.spellings[k] {
		records = append(records, Record{Key: []byte(spelling)})
	}
	return records
}

func (c *Catalog) keepHighestID(context string) Record {
	return put(key{Type: noopKey, HighestIDOf: context}, smallValue{ID: c.highest[context]})
}

// Repairs returns the records that undo late ones which Apply has ignored. Compaction would keep only the late ones.
func (c *Catalog) Repairs() (records []Record) {
	for _, k := range c.displaced {
		if v := c.at(place{k.Subject, k.Version}); v != nil {
			records = append(records, v.record(v.deleted))
		} else {
			records = append(records, c.tombstones(k)...)
		}
	}
	return records
}

// noteSpelling remembers a key that differs from ours, until its tombstone comes.
func (c *Catalog) noteSpelling(k key, r Record) {
	switch spelling := string(r.Key); {
	case r.Value == nil:
		removeFrom(c.spellings, k, spelling)
	case !bytes.Equal(r.Key, encode(k)) && !slices.Contains(c.spellings[k], spelling):
		c.spellings[k] = append(c.spellings[k], spelling)
	}
}

package tools

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/schemaregistry"
)

// shownRecord is a record in JSON. Every byte of the record can be restored from it.
type shownRecord struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Time      string `json:"time"` // package json refuses a time.Time after the year 9999
	shownPair
	// Headers has the last header of each name that is text.
	Headers map[string]string `json:"headers,omitempty"`
	// HeaderList has all headers in their order, unless Headers has them so.
	HeaderList []shownPair `json:"headerList,omitempty"`
}

type shownPair struct {
	Key           any    `json:"key"`
	KeyEncoding   string `json:"keyEncoding,omitempty"`
	Value         any    `json:"value"`
	ValueEncoding string `json:"valueEncoding,omitempty"`
}

func showPair(key, value []byte) (pair shownPair) {
	pair.Key, pair.KeyEncoding = showBytes(key)
	pair.Value, pair.ValueEncoding = showBytes(value)
	return pair
}

// showBytes returns data for JSON: null, a text, or, with this encoding, base64.
func showBytes(data []byte) (shown any, encoding string) {
	switch {
	case data == nil:
		return nil, ""
	case utf8.Valid(data):
		return string(data), ""
	}
	return base64.StdEncoding.EncodeToString(data), "base64"
}

// showRecord shows a key or value that was decoded as JSON instead of its bytes.
func showRecord(record *kgo.Record, key, value *schemaregistry.Decoded) *shownRecord {
	shown := &shownRecord{
		Topic: record.Topic, Partition: record.Partition, Offset: record.Offset, Time: record.Timestamp.UTC().Format(time.RFC3339Nano),
		shownPair: showPair(record.Key, record.Value), Headers: map[string]string{},
	}
	if key != nil {
		shown.Key, shown.KeyEncoding = json.RawMessage(key.JSON), strings.ToLower(key.Format)
	}
	if value != nil {
		shown.Value, shown.ValueEncoding = json.RawMessage(value.JSON), strings.ToLower(value.Format)
	}
	complete := true
	for i, header := range record.Headers {
		pair := showPair(append([]byte{}, header.Key...), header.Value)
		shown.HeaderList = append(shown.HeaderList, pair)
		isText := pair.KeyEncoding == "" && pair.ValueEncoding == ""
		if isText {
			shown.Headers[header.Key] = string(header.Value)
		}
		// Package json sorts the names.
		complete = complete && isText && header.Value != nil && (i == 0 || record.Headers[i-1].Key < header.Key)
	}
	if complete {
		shown.HeaderList = nil
	}
	return shown
}

// parseRecord is the inverse of showRecord. Without a partition in the line, that of the record is -1.
func parseRecord(line string) (*kgo.Record, error) {
	if !utf8.ValidString(line) { // package json would replace the bytes
		return nil, errors.New(`it is not UTF-8: write other bytes in base64, with "valueEncoding":"base64"`)
	}
	switch text := strings.TrimSpace(line); {
	case strings.HasPrefix(text, "["):
		return nil, errors.New(`it is a JSON array, and each record needs a line of its own: jq -c '.[]' writes such lines`)
	case text == "{":
		return nil, errors.New(`its object continues in the next line, and each record needs a single line: jq -c . writes such lines`)
	}
	const absent = false // no value is a boolean; null would be a tombstone
	shown := shownRecord{Partition: -1, shownPair: shownPair{Value: absent}}
	if err := json.Unmarshal([]byte(line), &shown); err != nil {
		return nil, explainJSON(err)
	}
	key, value, err := shown.stored()
	if err != nil {
		return nil, err
	}
	record := &kgo.Record{Partition: shown.Partition, Key: key, Value: value}
	if shown.HeaderList == nil {
		for _, name := range slices.Sorted(maps.Keys(shown.Headers)) {
			shown.HeaderList = append(shown.HeaderList, shownPair{Key: name, Value: shown.Headers[name]})
		}
	}
	for _, header := range shown.HeaderList {
		if key, value, err = header.stored(); err != nil {
			return nil, err
		}
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(key), Value: value})
	}
	if shown.Headers != nil && !maps.Equal(shown.Headers, showRecord(&kgo.Record{Headers: record.Headers}, nil, nil).Headers) {
		return nil, errors.New(`its "headers" and "headerList" disagree: remove one of them`)
	}
	if shown.Time != "" {
		record.Timestamp, err = parseRecordTime(shown.Time)
	}
	return record, err
}

// parseRecordTime reads a time as databases and other programs write it. It needs the zone: a guess would move the record by hours.
func parseRecordTime(text string) (time.Time, error) {
	iso := strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "T", 1)
	for _, clock := range []string{"15:04:05", "15:04"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC", " GMT", " -0700 MST"} {
			at, err := time.Parse("2006-01-02T"+clock+zone, iso)
			if err != nil {
				continue
			}
			if !time.Unix(0, at.UnixNano()).Equal(at) { // the producer counts in nanoseconds
				return time.Time{}, fmt.Errorf(`its "time" is %q: only the years 1678 to 2261 are supported`, text)
			}
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf(`its "time" is %q: %s`, text, timeAdvice)
}

const timeAdvice = `write the date, the time and the zone, such as "2026-12-24T18:30:00Z"`

// explainJSON replaces the messages that name Go's types.
func explainJSON(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case !ok:
		return err
	case wrong.Field == "":
		return errors.New(`it is no JSON object, such as {"value":"text"}`)
	case wrong.Field == "time":
		return fmt.Errorf(`its "time" is a JSON %s: %s`, wrong.Value, timeAdvice)
	}
	return fmt.Errorf("its %q cannot hold a JSON %s", strings.ReplaceAll(wrong.Field, "shownPair.", ""), wrong.Value)
}

// unknownFields returns the names in an object that shownRecord lacks. Like package json, it ignores case.
func unknownFields(line string) []string {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal([]byte(line), &fields) // parseRecord reports the errors
	return slices.DeleteFunc(slices.Sorted(maps.Keys(fields)), func(name string) bool {
		switch strings.ToLower(name) {
		case "topic", "partition", "offset", "time", "key", "keyencoding", "value", "valueencoding", "headers", "headerlist":
			return true
		}
		return false
	})
}

func (p shownPair) stored() (key, value []byte, err error) {
	if key, err = storedBytes(p.Key, p.KeyEncoding); err == nil {
		value, err = storedBytes(p.Value, p.ValueEncoding)
	}
	return key, value, err
}

func storedBytes(shown any, encoding string) ([]byte, error) {
	text, isText := shown.(string)
	switch {
	case encoding != "" && encoding != "base64":
		return nil, fmt.Errorf("it was decoded from %q: print the records as they are stored, with consume --schema-registry none", encoding)
	case shown == nil:
		return nil, nil
	case !isText:
		return nil, errors.New(`it needs a "value", and keys and values must be strings or null`)
	case encoding == "base64":
		return base64.StdEncoding.DecodeString(text)
	}
	return []byte(text), nil
}

package tools

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"understudy/internal/streaming/cluster"
)

// jsonObject is an object in the input file of a tool. Unlike a struct, it tells a missing field from zero, and
// takes names in their exact spelling, as Apache's tools do.
type jsonObject map[string]json.RawMessage

// readJSON reads a file that has one object.
func readJSON(path string) (jsonObject, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var file jsonObject
	decoder := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(data, []byte("\ufeff"))))
	switch err := decoder.Decode(&file); {
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%s is empty", path)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case file == nil:
		return nil, fmt.Errorf("%s: Expected JSON object, received null", path)
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: more text follows the JSON object", path)
	}
	return file, nil
}

func (o jsonObject) has(name string) bool { return o[name] != nil }

// jsonField returns a field that must exist and have the type.
func jsonField[T any](o jsonObject, name string) (T, error) {
	if !o.has(name) {
		return *new(T), fmt.Errorf("No such field exists: `%s`", name)
	}
	return jsonValue[T](o[name])
}

// jsonList returns a field that is an array of a type.
func jsonList[T any](o jsonObject, name string) ([]T, error) {
	items, err := jsonField[[]json.RawMessage](o, name)
	list := make([]T, len(items))
	for i := 0; err == nil && i < len(items); i++ {
		list[i], err = jsonValue[T](items[i])
	}
	return list, err
}

func jsonValue[T any](text json.RawMessage) (value T, err error) {
	if string(text) != "null" && json.Unmarshal(text, &value) == nil {
		return value, nil
	}
	var received bytes.Buffer
	_ = json.Compact(&received, text) // it was read as JSON
	var expected string
	switch any(value).(type) {
	case jsonObject:
		expected = "JSON object"
	case string:
		expected = "`String` value"
	case int32:
		expected = "`Integer` value"
	case int64:
		expected = "`Long` value"
	default:
		expected = "JSON array"
	}
	return value, fmt.Errorf("Expected %s, received %s", expected, &received)
}

// checkVersion returns an error if a file has another version than 1.
func (o jsonObject) checkVersion() error {
	if !o.has("version") {
		return nil
	}
	version, err := jsonField[int32](o, "version")
	if err == nil && version != 1 {
		return fmt.Errorf("Not supported version field value %d", version)
	}
	return err
}

// partitions returns the objects in the field "partitions", and the partition that each names.
func (o jsonObject) partitions() ([]jsonObject, []cluster.TopicPartition, error) {
	entries, err := jsonList[jsonObject](o, "partitions")
	partitions := make([]cluster.TopicPartition, len(entries))
	for i := 0; err == nil && i < len(entries); i++ {
		if partitions[i].Topic, err = jsonField[string](entries[i], "topic"); err == nil {
			partitions[i].Partition, err = jsonField[int32](entries[i], "partition")
		}
	}
	return entries, partitions, err
}

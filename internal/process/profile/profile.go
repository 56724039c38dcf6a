// Package profile reads the properties of a Java client: where a cluster is, and how to connect and log in to it. The
// tools use it, and so does a standby for its source. It opens no connection itself.
package profile

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"understudy/internal/process/config"
)

// Read reads a file of client properties. No file has none.
func Read(path string) (map[string]string, error) {
	if path == "" {
		return map[string]string{}, nil
	}
	data, err := readSmall(path)
	if err != nil {
		return nil, err
	}
	properties, err := config.ParseProperties(data)
	if err == nil {
		err = config.ResolveProviders(properties)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for name, value := range properties {
		properties[name] = Trim(name, value)
	}
	return properties, nil
}

// bytesMax leaves room for certificates in a file's values. A broker reads the file that a standby's operator names.
const bytesMax = 1 << 20

func readSmall(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, bytesMax+1))
	if len(data) > bytesMax {
		return nil, fmt.Errorf("%s is larger than 1 MiB, so it is no file of client properties", path)
	}
	return data, err
}

// Trim removes the spaces around a value as Java's ConfigDef does, also with passwords. The console tools take
// their separators and markers as they are.
func Trim(name, value string) string {
	if strings.HasSuffix(name, ".separator") || slices.Contains([]string{"headers.delimiter", "null.marker", "null.literal"}, name) {
		return value
	}
	return strings.TrimSpace(value)
}

// Addresses splits bootstrap.servers. Java's clients take an empty item, and a protocol before the host.
func Addresses(servers string) []string {
	items := strings.FieldsFunc(servers, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	for i, item := range items {
		if _, address, found := strings.Cut(item, "://"); found {
			items[i] = address
		}
	}
	return items
}

package schemaregistry

import (
	"fmt"
	"slices"
	"strings"

	"understudy/internal/schemas/avro"
	"understudy/internal/schemas/format"
)

// parseAvro parses the last of some schemas, which may use the types of those before it.
func parseAvro(sources []source) (*schema, error) {
	var references []format.Source
	for _, one := range sources[:len(sources)-1] {
		references = append(references, format.Source{Name: one.Name, Text: one.Text})
	}
	root, err := avro.ParseType(sources[len(sources)-1].Text, references)
	if err != nil {
		return nil, fmt.Errorf("it cannot be read: %w", err)
	}
	return &schema{"Avro", func(data []byte) ([]byte, error) { return decodeAvro(root, data) }}, nil
}

// lookAlike reports whether the values of a union need the names of their branches. They do not if the form of each
// value shows its branch, as in ["null", "string"].
func lookAlike(branches []*avro.Type) bool {
	forms := make([]string, 0, 8)
	for _, branch := range branches {
		if slices.Contains(forms, form(branch)) {
			return true
		}
		forms = append(forms, form(branch))
	}
	return false
}

// form returns the type that the values have in JSON.
func form(t *avro.Type) string {
	switch t.Kind {
	case "record", "map":
		return "object"
	case "int", "long", "float", "double":
		return "number"
	case "bytes", "fixed":
		if strings.HasSuffix(t.Logical, "decimal") {
			return "number"
		}
		return "string"
	case "enum":
		return "string"
	}
	return t.Kind
}

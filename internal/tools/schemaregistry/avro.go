package schemaregistry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// avroType has only what decides how data are read. Libraries also check defaults, names and the limits of logical
// types, and so refuse schemas that registries accept and data that serializers write.
type avroType struct {
	kind    string
	name    string      // the full name of a named type
	names   []string    // of fields, symbols or branches
	parts   []*avroType // fields, branches, or the one type of items or values
	size    int64       // of a fixed
	logical string
	scale   int64
}

// avroNames has the named types, by their full names.
type avroNames map[string]*avroType

// parseAvro parses the last of some schemas, which may use the types of those before it.
func parseAvro(sources []source) (*schema, error) {
	var root *avroType
	named := avroNames{}
	for _, one := range sources {
		var tree any
		err := json.Unmarshal([]byte(one.Text), &tree)
		if err == nil {
			root, err = named.parse(tree, "")
		}
		if err != nil {
			return nil, fmt.Errorf("it cannot be read: %w", err)
		}
	}
	return &schema{"Avro", root.decode}, nil
}

func (named avroNames) parse(tree any, namespace string) (*avroType, error) {
	switch tree := tree.(type) {
	case []any:
		union, err := named.withParts(&avroType{kind: "union"}, namespace, tree...)
		if err == nil {
			union.names = branchNames(union.parts)
		}
		return union, err
	case map[string]any:
		return named.parseObject(tree, namespace)
	case string:
		switch tree {
		case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
			return &avroType{kind: tree}, nil
		}
		for _, name := range []string{fullName(namespace, tree), fullName("", tree)} {
			if found := named[name]; found != nil {
				return found, nil
			}
		}
	}
	return nil, fmt.Errorf("%.100v is no type", tree)
}

func (named avroNames) parseObject(object map[string]any, namespace string) (*avroType, error) {
	t := &avroType{size: wholeNumber(object["size"]), scale: wholeNumber(object["scale"])}
	t.kind, _ = object["type"].(string)
	t.logical, _ = object["logicalType"].(string)
	switch t.kind {
	case "bytes":
		return t, nil
	case "array":
		return named.withParts(t, namespace, object["items"])
	case "map":
		return named.withParts(t, namespace, object["values"])
	case "record", "error", "enum", "fixed":
	default:
		return named.parse(object["type"], namespace)
	}
	if own, has := object["namespace"].(string); has {
		namespace = own
	}
	name := fullName(namespace, fmt.Sprint(object["name"]))
	named[name], t.name = t, strings.TrimPrefix(name, ".")
	if symbols, _ := object["symbols"].([]any); t.kind == "enum" {
		for _, symbol := range symbols {
			t.names = append(t.names, fmt.Sprint(symbol))
		}
		return t, nil
	}
	fields, _ := object["fields"].([]any)
	types := make([]any, len(fields))
	for i := range fields {
		field, _ := fields[i].(map[string]any)
		t.names, types[i] = append(t.names, fmt.Sprint(field["name"])), field["type"]
	}
	return named.withParts(t, name[:strings.LastIndexByte(name, '.')], types...)
}

func (named avroNames) withParts(t *avroType, namespace string, trees ...any) (*avroType, error) {
	for _, tree := range trees {
		part, err := named.parse(tree, namespace)
		if err != nil {
			return nil, err
		}
		t.parts = append(t.parts, part)
	}
	return t, nil
}

// branchNames returns the names that Avro's JSON gives the branches of a union. It returns nil if the form of each value
// shows its branch, as in ["null", "string"].
func branchNames(branches []*avroType) (names []string) {
	forms := map[string]bool{}
	for _, branch := range branches {
		forms[branch.form()] = true
		names = append(names, cmp.Or(branch.name, branch.kind))
	}
	if len(forms) == len(branches) {
		return nil
	}
	return names
}

// form returns the type that the values have in JSON.
func (t *avroType) form() string {
	switch t.kind {
	case "record", "error", "map":
		return "object"
	case "int", "long", "float", "double":
		return "number"
	case "bytes", "fixed":
		if strings.HasSuffix(t.logical, "decimal") {
			return "number"
		}
		return "string"
	case "enum":
		return "string"
	}
	return t.kind
}

// fullName returns a name with a dot, also without a namespace.
func fullName(namespace, name string) string {
	if strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

// wholeNumber also takes a number in quotes. It returns 0 if there is none.
func wholeNumber(value any) int64 {
	number, _ := strconv.ParseFloat(fmt.Sprint(value), 64)
	return int64(number)
}

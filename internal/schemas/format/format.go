// Package format is what the schema registry needs of Avro, Protobuf and JSON Schema.
package format

// A Source is a schema that another one refers to.
type Source struct {
	Name string // what the referring schema calls it: a type's name, an import's path or a URL
	Text string // as it is stored
}

// A Parser reads the text of a schema. references has all that it refers to, also indirectly, and each one comes after
// those that it needs. A Parser loads no file and no URL.
//
// strict is for a schema that is being registered. Without it, a Parser accepts what other registries have stored.
type Parser func(text string, references []Source, strict bool) (Schema, error)

// A Schema does not change, so several goroutines can use it.
type Schema interface {
	// Text is what the registry stores. Parsing it gives the same Text.
	Text() string
	// Normalized is what the registry stores with normalize=true.
	Normalized() string
	// Equivalent reports whether a subject that has other, of the same format, needs no new version for this schema.
	Equivalent(other Schema) bool
	// CannotRead says why this schema cannot read all data of writer, which has the same format. It is empty if it can.
	// A question that cannot be decided gets a reason, too.
	CannotRead(writer Schema) []string
}

package catalog

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"understudy/internal/schemas/format"
)

// The limits of a schema. Each format also limits the nesting.
const (
	textBytesMax = 1 << 20
	// referencesMax and referencedBytesMax count indirect references, too.
	referencesMax      = 200
	referencedBytesMax = 8 << 20
)

// Types returns the values of schemaType.
func (c *Catalog) Types() []string { return sortedKeys(c.formats) }

// parse also returns the size of all texts that it has read.
func (c *Catalog) parse(context string, content *Content, strict bool) (parsed format.Schema, bytes int, err error) {
	parser := c.formats[content.Type]
	if parser == nil {
		return nil, 0, fmt.Errorf("the schemaType must be one of %s", strings.Join(c.Types(), ", "))
	}
	r := resolver{catalog: c, schemaType: content.Type, seen: map[string]bool{}}
	if err := r.resolve(context, content.References); err != nil {
		return nil, 0, err
	}
	parsed, err = parser(content.Text, r.sources, strict)
	return parsed, len(content.Text) + r.bytes, err
}

// resolver collects the schemas that one refers to. Of two with the same name, the first counts.
type resolver struct {
	catalog    *Catalog
	schemaType string
	seen       map[string]bool // by name
	sources    []format.Source
	bytes      int
}

func (r *resolver) resolve(context string, references []Reference) error {
	for _, reference := range references {
		if r.seen[reference.Name] {
			continue
		}
		v := r.catalog.at(reference.place(context))
		if v == nil {
			return noReference(reference)
		}
		if v.schema.Type != r.schemaType {
			return fmt.Errorf("the reference %q is to a schema of the type %s", reference.Name, v.schema.Type)
		}
		r.seen[reference.Name] = true
		if r.bytes += len(v.schema.Text); len(r.seen) > referencesMax || r.bytes > referencedBytesMax {
			return errReferences
		}
		if err := r.resolve(v.schema.context, v.schema.References); err != nil {
			return err
		}
		r.sources = append(r.sources, format.Source{Name: reference.Name, Text: v.schema.Text})
	}
	return nil
}

var errReferences = fmt.Errorf("a schema can refer to at most %d others with %d MiB, also indirectly", referencesMax, referencedBytesMax>>20)

func noReference(r Reference) error {
	return fmt.Errorf("the reference %q is to version %d of the subject '%s', which does not exist", r.Name, r.Version, r.Subject)
}

// stored returns the parsed form of a stored schema.
func (c *Catalog) stored(s *schema) (format.Schema, error) {
	if parsed := c.parsed.get(s); parsed != nil {
		return parsed, nil
	}
	parsed, bytes, err := c.parse(s.context, &s.Content, false)
	if err != nil {
		return nil, fmt.Errorf("the stored schema with id %d cannot be parsed: %w", s.id, err)
	}
	c.parsed.put(s, parsed, bytes)
	return parsed, nil
}

// Serialized returns a Protobuf schema as a descriptor in base64. Other formats have only their text.
func (c *Catalog) Serialized(v Version) (string, error) {
	if v.Type != "PROTOBUF" {
		return v.Text, nil
	}
	parsed, err := c.stored(v.schema)
	if err != nil {
		return "", invalid(err)
	}
	descriptor, ok := parsed.(interface{ Serialized() string })
	if !ok {
		return "", invalid(errors.New("it has no serialized form"))
	}
	return descriptor.Serialized(), nil
}

func invalid(err error) error { return Errorf(InvalidSchema, "Invalid schema: %v", err) }

// parsedBytesMax bounds the texts of the parsed schemas that are kept. A full cache is emptied.
const parsedBytesMax = 4 << 20

// parsedCache saves parsing a subject's versions for each request. It changes no result.
type parsedCache struct {
	sync.Mutex
	schemas map[*schema]format.Schema
	bytes   int
}

func (p *parsedCache) get(s *schema) format.Schema {
	p.Lock()
	defer p.Unlock()
	return p.schemas[s]
}

func (p *parsedCache) put(s *schema, parsed format.Schema, bytes int) {
	p.Lock()
	defer p.Unlock()
	if p.bytes += bytes; p.schemas == nil || p.bytes > parsedBytesMax {
		p.schemas, p.bytes = map[*schema]format.Schema{}, bytes
	}
	p.schemas[s] = parsed
}

func (p *parsedCache) clear() {
	p.Lock()
	defer p.Unlock()
	p.schemas = nil
}

// Package schemaregistry turns keys and values in Avro, Protobuf and JSON Schema into JSON. It gets their schemas
// from a registry with Confluent's interface. It only reads: it registers no schema and encodes no record.
//
// A record names its schema before the data, or in the header __key_schema_id or __value_schema_id:
//
//	0x00, id (4 bytes, big-endian)  or  0x01, GUID (16 bytes)
//	Protobuf only: the number of message indexes, then each index (zigzag varints); 0 means the first message
package schemaregistry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"understudy/internal/security/keystore"
)

const (
	requestTimeout   = 5 * time.Second
	responseBytesMax = 8 << 20
	referencesMax    = 200  // of one schema, including those of its references
	cachedMax        = 1000 // schemas; a full cache is emptied
	// failureTTL keeps a page of records from asking for the same schema, or waiting for a silent registry, once
	// for each record.
	failureTTL = 10 * time.Second
)

// ErrNoFit means that the registry does not know the schema that data name, or that the data do not fit it. Binary
// data can look as if they named a schema.
var ErrNoFit = errors.New("not decoded")

// Client reads schemas and keeps them. It is safe for concurrent use. A nil Client decodes nothing.
type Client struct {
	servers []*url.URL // of the same registry
	token   string
	http    *http.Client

	mu struct {
		sync.Mutex
		schemas map[schemaID]cachedSchema
		outage  cachedSchema // the last failure to reach the registry
	}
}

type cachedSchema struct {
	schema *schema
	err    error
	at     time.Time
}

// IsProperty reports whether a client property is for the registry.
func IsProperty(name string) bool {
	return strings.HasPrefix(name, "schema.registry.") || strings.HasPrefix(name, "basic.auth.") || strings.HasPrefix(name, "bearer.auth.")
}

// New returns a client for a comma-separated list of URLs, or else for the property schema.registry.url. Without
// both, it returns nil. The properties for logins and TLS are those of Confluent's Java client.
func New(address string, properties map[string]string) (*Client, error) {
	if address = cmp.Or(address, properties["schema.registry.url"]); address == "" {
		return nil, nil
	}
	c := &Client{token: properties["bearer.auth.token"]}
	login := cmp.Or(properties["basic.auth.user.info"], properties["schema.registry.basic.auth.user.info"])
	for one := range strings.SplitSeq(address, ",") {
		server, err := url.Parse(strings.TrimSpace(one))
		if err != nil || server.Host == "" || server.Scheme != "http" && server.Scheme != "https" {
			// The address may have a password, so the message does not repeat it.
			return nil, errors.New("the address of the schema registry must be http://HOST:PORT or https://HOST:PORT")
		}
		if user, password, _ := strings.Cut(login, ":"); server.User == nil && login != "" {
			server.User = url.UserPassword(user, password)
		}
		c.servers = append(c.servers, server)
	}
	ssl := func(name string) string { return properties["schema.registry.ssl."+name] }
	keys := keystore.Files{
		KeyPath: ssl("keystore.location"), KeyPassword: ssl("keystore.password"), EntryPassword: ssl("key.password"),
		TrustPath: ssl("truststore.location"), TrustPassword: ssl("truststore.password"), TrustPEM: ssl("truststore.certificates"),
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}
	if keys.KeyPath+keys.TrustPath+keys.TrustPEM != "" {
		endpoint, err := keystore.NewEndpoint(keystore.TLS{Keys: keys}, slog.New(slog.DiscardHandler))
		if err != nil {
			return nil, fmt.Errorf("schema.registry.ssl: %w", err)
		}
		transport.Proxy, transport.DialTLSContext = nil, endpoint.Dial
	}
	c.http = &http.Client{Transport: transport, Timeout: requestTimeout}
	c.mu.schemas = map[schemaID]cachedSchema{}
	return c, nil
}

// ErrOutage marks failures that are not about one schema.
var ErrOutage = errors.New("the schema registry")

// schema returns a schema from the cache, or reads it. The schema of an id never changes.
func (c *Client) schema(ctx context.Context, id schemaID) (*schema, error) {
	c.mu.Lock()
	cached, outage := c.mu.schemas[id], c.mu.outage
	c.mu.Unlock()
	switch {
	case cached.schema != nil || time.Since(cached.at) < failureTTL:
		return cached.schema, cached.err
	case time.Since(outage.at) < failureTTL:
		return nil, outage.err
	}
	read, err := c.readSchema(ctx, id)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.schemas) >= cachedMax {
		clear(c.mu.schemas)
	}
	if c.mu.schemas[id] = (cachedSchema{read, err, time.Now()}); errors.Is(err, ErrOutage) {
		c.mu.outage = c.mu.schemas[id]
	}
	return read, err
}

// source is a schema as the registry has it.
type source struct {
	Name       string `json:"-"`       // by which another schema refers to it
	Subject    string `json:"subject"` // :.CONTEXT:NAME outside the default context
	Type       string `json:"schemaType"`
	Text       string `json:"schema"`
	References []struct {
		Name, Subject string
		Version       int
	} `json:"references"`
}

func (c *Client) readSchema(ctx context.Context, id schemaID) (*schema, error) {
	root, err := c.get(ctx, id.path())
	if err != nil && !errors.Is(err, ErrOutage) && id.subject != "" { // subjects can also be named after the types of records
		id.subject = ""
		root, err = c.get(ctx, id.path())
	}
	if err != nil {
		return nil, err
	}
	if root.Type == "JSON" { // the data are readable without the schema
		return &schema{"JSON", decodeJSON}, nil
	}
	sources, err := c.withReferences(ctx, root, map[string]bool{})
	if err != nil {
		return nil, err
	}
	switch root.Type {
	case "", "AVRO":
		return parseAvro(sources)
	case "PROTOBUF":
		return parseProtobuf(sources)
	}
	return nil, fmt.Errorf("its type %.40q is not supported", root.Type)
}

// withReferences returns a schema after all that it needs, each after those that it needs itself.
func (c *Client) withReferences(ctx context.Context, root source, seen map[string]bool) ([]source, error) {
	var sources []source
	for _, reference := range root.References {
		if parts := strings.SplitN(root.Subject, ":", 3); len(parts) == 3 && parts[0] == "" && !strings.HasPrefix(reference.Subject, ":.") {
			reference.Subject = ":" + parts[1] + ":" + reference.Subject
		}
		// A reference stays valid after a soft deletion of its version.
		path := fmt.Sprintf("/subjects/%s/versions/%d?deleted=true", url.PathEscape(reference.Subject), reference.Version)
		if seen[reference.Name] {
			continue
		}
		if seen[reference.Name] = true; len(seen) > referencesMax {
			return nil, fmt.Errorf("it has more than %d references", referencesMax)
		}
		referred, err := c.get(ctx, path)
		if err != nil {
			return nil, fmt.Errorf("its reference %s: %w", reference.Name, err)
		}
		referred.Name, referred.Subject = reference.Name, cmp.Or(referred.Subject, reference.Subject)
		more, err := c.withReferences(ctx, referred, seen)
		if err != nil {
			return nil, err
		}
		sources = append(sources, more...)
	}
	return append(sources, root), nil
}

func (c *Client) get(ctx context.Context, path string) (source, error) {
	return ask(ctx, c, path, "schema", func(found source) bool { return found.Text != "" })
}

// ask asks one server after the other until one has a valid answer. kind names that answer in errors.
func ask[T any](ctx context.Context, c *Client, path, kind string, valid func(T) bool) (found T, err error) {
	for _, server := range c.servers {
		var body []byte
		if body, err = c.getFrom(ctx, server, path); err == nil {
			if found = *new(T); json.Unmarshal(body, &found) != nil || !valid(found) {
				err = fmt.Errorf("%w at %s answers with something that is no %s", ErrOutage, server.Host, kind)
			}
		}
		if !errors.Is(err, ErrOutage) {
			break
		}
	}
	return found, err
}

func (c *Client) getFrom(ctx context.Context, server *url.URL, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(server.String(), "/")+path, nil)
	if err != nil {
		return nil, errors.Unwrap(err) // without the address
	}
	request.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%w at %s does not answer: %w", ErrOutage, server.Host, errors.Unwrap(err))
	}
	defer func() { _ = response.Body.Close() }() // it was only read
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return nil, fmt.Errorf("%w: the schema registry at %s does not know it", ErrNoFit, server.Host)
	case http.StatusUnauthorized:
		return nil, fmt.Errorf("%w at %s refuses the login: set basic.auth.user.info or bearer.auth.token", ErrOutage, server.Host)
	case http.StatusForbidden:
		return nil, fmt.Errorf("the schema registry at %s does not let this user read it", server.Host)
	default:
		return nil, fmt.Errorf("%w at %s answers with status %d", ErrOutage, server.Host, response.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax+1))
	if err != nil {
		return nil, fmt.Errorf("%w at %s does not answer: %w", ErrOutage, server.Host, err)
	}
	if len(body) > responseBytesMax {
		return nil, fmt.Errorf("%w at %s answers with more than %d bytes", ErrOutage, server.Host, responseBytesMax)
	}
	return body, nil
}

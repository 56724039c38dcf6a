// Package rest is the REST interface of Confluent's schema registry. It translates requests for a catalog, and owns no
// state. Every error has an error_code and a message, because clients read those instead of the status.
package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"understudy/internal/schemas/catalog"
	"understudy/internal/schemas/store"
)

const (
	contentType = "application/vnd.schemaregistry.v1+json"
	// requestTimeout outlasts a failover of Apache's brokers, and ends before Java's client gives up, after a minute.
	requestTimeout = 25 * time.Second
	bodyBytesMax   = 4 << 20
	// Only largeBodiesMax requests with more than smallBodyBytes run at the same time. Others wait.
	smallBodyBytes = 64 << 10
	largeBodiesMax = 8
)

// Store has the catalog.
type Store interface {
	Read(ctx context.Context, read func(*catalog.Catalog) error) error
	Write(ctx context.Context, decide store.Decision) error
}

type handler struct {
	store       Store
	routes      []route
	largeBodies chan struct{}
}

// New returns the handler of all paths. It checks no login.
func New(s Store) http.Handler {
	return &handler{s, routes(), make(chan struct{}, largeBodiesMax)}
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if r.ContentLength < 0 || r.ContentLength > smallBodyBytes {
		select {
		case h.largeBodies <- struct{}{}:
			defer func() { <-h.largeBodies }()
		case <-ctx.Done():
			Refuse(w, catalog.Errorf(http.StatusServiceUnavailable, "The registry is busy with other large requests."))
			return
		}
	}
	answer, err := h.serve(ctx, r)
	if err != nil {
		Refuse(w, err)
		return
	}
	respond(w, http.StatusOK, answer)
}

func (h *handler) serve(ctx context.Context, r *http.Request) (answer any, err error) {
	q := &request{query: r.URL.Query()}
	found, err := h.match(r.Method, r.URL, q)
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		if q.body, err = readBody(r); err != nil {
			return nil, err
		}
	}
	switch {
	case found.fixed != nil:
		return found.fixed, nil
	case found.read != nil:
		err = h.store.Read(ctx, func(c *catalog.Catalog) (err error) {
			answer, err = found.read(c, q)
			return err
		})
	default:
		err = h.store.Write(ctx, func(c *catalog.Catalog) (records []catalog.Record, err error) {
			answer, records, err = found.write(c, q)
			return records, err
		})
	}
	return answer, err
}

// match finds the route, and puts what the path names into the request. http.ServeMux would redirect trailing and
// double slashes, which clients send.
func (h *handler) match(method string, target *url.URL, q *request) (route, error) {
	parts := strings.FieldsFunc(target.EscapedPath(), func(r rune) bool { return r == '/' })
	for i, part := range parts {
		parts[i], _ = url.PathUnescape(part) // EscapedPath is always valid
	}
	if len(parts) > 2 && parts[0] == "contexts" {
		q.context, parts = parts[1], parts[2:]
	}
	if method == http.MethodHead {
		method = http.MethodGet
	}
	err := catalog.Errorf(http.StatusNotFound, "HTTP 404 Not Found")
	for _, candidate := range h.routes {
		if names, ok := candidate.match(parts); ok {
			if q.names = names; candidate.method == method {
				return candidate, nil
			}
			err = catalog.Errorf(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed")
		}
	}
	if feature := lackingFeature(parts); feature != "" {
		err = catalog.Errorf(catalog.NotPermitted, "This registry does not support %s.", feature)
	}
	return route{}, err
}

var mediaTypes = []string{"", contentType, "application/vnd.schemaregistry+json", "application/json", "application/octet-stream"}

func readBody(r *http.Request) ([]byte, error) {
	header := r.Header.Get("Content-Type")
	if media, _, _ := mime.ParseMediaType(header); !slices.Contains(mediaTypes, media) { // what it cannot parse counts as none
		return nil, catalog.Errorf(http.StatusUnsupportedMediaType, "The Content-Type must be %s or application/json.", contentType)
	}
	tooLarge := catalog.Errorf(http.StatusRequestEntityTooLarge, "A request can have at most %d MiB.", bodyBytesMax>>20)
	if r.ContentLength > bodyBytesMax {
		return nil, tooLarge
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, bodyBytesMax+1))
	switch {
	case err != nil:
		return nil, catalog.Errorf(http.StatusBadRequest, "The request is incomplete: %v", err)
	case len(body) > bodyBytesMax:
		return nil, tooLarge
	}
	return body, nil
}

// Refuse answers with an error. The code of a *catalog.Error is an HTTP status, or begins with one.
func Refuse(w http.ResponseWriter, err error) {
	refusal := &catalog.Error{Code: catalog.StoreFailed, Message: err.Error()}
	errors.As(err, &refusal)
	status := int(refusal.Code)
	if status > 999 {
		status /= 100
	}
	respond(w, status, refusal)
}

// plain is an answer that is sent as it is.
type plain string

// noContent is an answer without a body.
type noContent struct{}

func respond(w http.ResponseWriter, status int, answer any) {
	var body bytes.Buffer
	switch answer := answer.(type) {
	case noContent:
		status = http.StatusNoContent
	case plain:
		body.WriteString(string(answer))
	default:
		encoder := json.NewEncoder(&body)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(answer); err != nil {
			Refuse(w, err)
			return
		}
		body.Truncate(body.Len() - 1) // scripts compare a bare number
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(body.Bytes()) // the client has left
}

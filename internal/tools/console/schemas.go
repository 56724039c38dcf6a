package console

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/tools/schemaregistry"
)

type subjectList struct {
	pager
	Rows []string
}

func showSubjects(ctx context.Context, r *request) (*page, error) {
	if err := r.maySeeSchemas(ctx); err != nil {
		return nil, err
	}
	names, err := r.schemas.Subjects(ctx)
	if err != nil {
		return nil, err
	}
	all, matches := len(names), search(r.URL.Query().Get("q"))
	var list subjectList
	list.Rows, list.pager = paged(r, slices.DeleteFunc(names, func(name string) bool { return !matches(name) }), all)
	return &page{Title: "Schemas", Section: "schemas", Body: list}, nil
}

// maySeeSchemas protects the subjects, which the console reads with its own login and not with that of the user.
func (r *request) maySeeSchemas(ctx context.Context) error {
	if r.schemas == nil {
		return notFound("This console has no schema registry. Give it one with --schema-registry.")
	}
	if !r.access.public && r.viewer.user == "" {
		return nil
	}
	s := r.viewer.get(ctx, rightsPart)
	if s.errs[rightsPart] == nil && !s.mayAlter {
		return &pageError{http.StatusForbidden, "Only users who may alter the cluster can see the subjects: " +
			"they show the topics and schemas of everybody."}
	}
	return s.errs[rightsPart]
}

// subjectPage shows a version, and what has changed since another one.
type subjectPage struct {
	schemaregistry.Version
	Subject, Format string
	Versions        []int
	Since           int // 0: the version is compared with none
	TooLarge        bool
	Shown           string
	Changes         [][]changedLine
}

// schemaBytesMax and schemaDepthMax bound the text that is laid out and compared.
const (
	schemaBytesMax = 512 << 10
	schemaDepthMax = 48
)

var formatNames = map[string]string{"AVRO": "Avro", "PROTOBUF": "Protobuf", "JSON": "JSON Schema"}

func showSubject(ctx context.Context, r *request) (*page, error) {
	if err := r.maySeeSchemas(ctx); err != nil {
		return nil, err
	}
	p := subjectPage{Subject: r.URL.Query().Get("subject")}
	if p.Subject == "" {
		return nil, badRequest("The address names no subject.")
	}
	var err error
	if p.Versions, err = r.schemas.Versions(ctx, p.Subject); errors.Is(err, schemaregistry.ErrNoFit) {
		return nil, notFound("There is no subject %s.", p.Subject)
	} else if err != nil {
		return nil, err
	}
	if p.Version, err = p.read(ctx, r, "version", p.Versions[len(p.Versions)-1]); err != nil {
		return nil, err
	}
	previous := p.Versions[max(slices.Index(p.Versions, p.Number)-1, 0)]
	since, err := p.read(ctx, r, "since", previous)
	if err != nil {
		return nil, err
	}
	p.Format, p.TooLarge = formatName(p.Type), max(len(p.Text), len(since.Text)) > schemaBytesMax
	if since.Number != p.Number {
		p.Since = since.Number
	}
	if !p.TooLarge {
		p.Shown, p.Changes = laidOut(p.Text), difference(comparedLines(&since), comparedLines(&p.Version))
	}
	return &page{Title: p.Subject, Section: "schemas", Body: p}, nil
}

// read returns the version that a parameter names, or else the usual one.
func (p *subjectPage) read(ctx context.Context, r *request, parameter string, number int) (schemaregistry.Version, error) {
	if text := r.URL.Query().Get(parameter); text != "" {
		if number, _ = strconv.Atoi(text); !slices.Contains(p.Versions, number) {
			return schemaregistry.Version{}, notFound("Subject %s has no version %.20s.", p.Subject, text)
		}
	}
	return r.schemas.Version(ctx, p.Subject, number)
}

func formatName(schemaType string) string {
	if name, known := formatNames[schemaType]; known {
		return name
	}
	return schemaType
}

// laidOut gives each property of Avro and JSON Schema a line. Registries store those in one.
func laidOut(text string) string {
	var indented bytes.Buffer
	if isShallow([]byte(text), schemaDepthMax) && json.Indent(&indented, []byte(text), "", "  ") == nil {
		text = indented.String()
	}
	return strings.TrimRight(text, "\r\n")
}

// comparedLines has the format and the references before the text, because a version can change only those.
func comparedLines(version *schemaregistry.Version) []string {
	lines := []string{"format: " + formatName(version.Type)}
	for _, one := range version.References {
		lines = append(lines, fmt.Sprintf("reference %s: %s, version %d", one.Name, one.Subject, one.Version))
	}
	return append(lines, strings.Split(laidOut(version.Text), "\n")...)
}

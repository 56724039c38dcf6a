package schemaregistry

import (
	"context"
	"fmt"
	"net/url"
	"slices"
)

// Version is a version of a subject.
type Version struct {
	Number     int    `json:"version"`
	ID         int    `json:"id"`
	GUID       string `json:"guid"`       // "" in older registries
	Type       string `json:"schemaType"` // AVRO, PROTOBUF or JSON
	Text       string `json:"schema"`
	References []struct {
		Name, Subject string
		Version       int
	} `json:"references"`
}

// Subjects returns the names of all subjects, sorted.
func (c *Client) Subjects(ctx context.Context) ([]string, error) {
	names, err := ask(ctx, c, "/subjects", "list of subjects", func(names []string) bool { return names != nil })
	slices.Sort(names)
	return names, err
}

// Versions returns the numbers of a subject's versions, sorted. There is at least one. The error for an unknown subject
// is ErrNoFit.
func (c *Client) Versions(ctx context.Context, subject string) ([]int, error) {
	numbers, err := ask(ctx, c, versionsPath(subject), "list of versions", func(numbers []int) bool { return len(numbers) > 0 })
	slices.Sort(numbers)
	return numbers, err
}

// Version reads a version of a subject. The error for an unknown one is ErrNoFit.
func (c *Client) Version(ctx context.Context, subject string, number int) (Version, error) {
	found, err := ask(ctx, c, fmt.Sprint(versionsPath(subject), "/", number), "schema", func(found Version) bool { return found.Text != "" })
	if found.Type == "" {
		found.Type = "AVRO"
	}
	return found, err
}

func versionsPath(subject string) string { return "/subjects/" + url.PathEscape(subject) + "/versions" }

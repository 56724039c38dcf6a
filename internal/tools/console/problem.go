package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/tools/admin"
)

// problem is an error with a sentence for the reader.
type problem struct {
	status int
	text   string
}

func (p *problem) Error() string { return p.text }

func missing(format string, values ...any) error {
	return &problem{http.StatusNotFound, fmt.Sprintf(format, values...)}
}

func mistaken(format string, values ...any) error {
	return &problem{http.StatusBadRequest, fmt.Sprintf(format, values...)}
}

// problemOf returns what the reader is told about an error.
func problemOf(err error) *problem {
	var known *problem
	var refused *kerr.Error
	text := strings.TrimSuffix(err.Error(), ".") + "."
	switch {
	case errors.As(err, &known):
		return known
	case admin.IsAny(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed):
		return &problem{http.StatusForbidden, "The access control lists do not allow you this."}
	case errors.Is(err, context.DeadlineExceeded):
		return &problem{http.StatusServiceUnavailable, "The cluster does not answer."}
	case errors.As(err, &refused) && !refused.Retriable:
		return &problem{http.StatusBadRequest, "The cluster refuses: " + text}
	}
	return &problem{http.StatusServiceUnavailable, capital(text)}
}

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

// pageError is an error with a sentence for the reader.
type pageError struct {
	status int
	text   string
}

func (p *pageError) Error() string { return p.text }

func notFound(format string, values ...any) error {
	return &pageError{http.StatusNotFound, fmt.Sprintf(format, values...)}
}

func badRequest(format string, values ...any) error {
	return &pageError{http.StatusBadRequest, fmt.Sprintf(format, values...)}
}

// pageErrorOf returns what the reader is told about an error.
func pageErrorOf(err error) *pageError {
	var known *pageError
	var refused *kerr.Error
	text := strings.TrimSuffix(err.Error(), ".") + "."
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, admin.ErrOutcomeUnknown):
		return &pageError{http.StatusServiceUnavailable, capital(strings.Replace(text, context.DeadlineExceeded.Error(), "the cluster does not answer", 1))}
	case admin.IsAny(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed):
		return &pageError{http.StatusForbidden, "The ACLs do not allow you this."}
	case errors.Is(err, context.DeadlineExceeded):
		return &pageError{http.StatusServiceUnavailable, "The cluster does not answer."}
	case errors.As(err, &refused) && !refused.Retriable:
		return &pageError{http.StatusBadRequest, "The cluster refuses: " + text}
	}
	return &pageError{http.StatusServiceUnavailable, capital(text)}
}

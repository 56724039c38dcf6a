// Package refusal converts errors to what clients get: an error code of Kafka's protocol and a
// message. No other package does this.
package refusal

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Refusal is the error of a request that is refused. Its message is exactly Kafka's, because tools
// and their tests read it.
type Refusal struct {
	code    *kerr.Error
	message string
	cause   error // nil if the message says it all
}

func (r *Refusal) Error() string { return r.message }

func (r *Refusal) Unwrap() []error {
	if r.cause == nil {
		return []error{r.code}
	}
	return []error{r.code, r.cause}
}

// New returns a Refusal.
func New(code *kerr.Error, format string, args ...any) error {
	return &Refusal{code: code, message: fmt.Sprintf(format, args...)}
}

// Wrap returns a Refusal with a code. The text of cause becomes its message.
func Wrap(code *kerr.Error, cause error) error {
	return &Refusal{code: code, message: cause.Error(), cause: cause}
}

// Of returns the protocol's error for err: nil for nil, and UNKNOWN_SERVER_ERROR for an error that
// the protocol does not know. A nil *kerr.Error counts as nil.
func Of(err error) *kerr.Error {
	var known *kerr.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &known):
		return known
	case errors.Is(err, context.DeadlineExceeded):
		return kerr.RequestTimedOut
	}
	return kerr.UnknownServerError
}

// Code returns the number of Of(err), or 0 if there is no error.
func Code(err error) int16 {
	if known := Of(err); known != nil {
		return known.Code
	}
	return 0
}

// Message returns the text for clients: a Refusal's own, or the description of the protocol's
// error. It is nil for other errors.
func Message(err error) *string {
	var refusal *Refusal
	var known *kerr.Error
	switch {
	case errors.As(err, &refusal):
		return &refusal.message
	case errors.As(err, &known) && known != nil:
		return &known.Description
	}
	return nil
}

// ErrUnverifiedSender means that the broker cannot look up whether a request comes from a broker. The sender
// gets no response, and tries again.
var ErrUnverifiedSender = errors.New("cannot check the sender's epoch")

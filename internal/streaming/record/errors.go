package record

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrIncomplete means that the data ends within the batch. The caller reads more data, or drops the
// rest at the end of a log or of a fetch response. It has no Kafka error code.
var ErrIncomplete = errors.New("record: batch is incomplete")

// Error refuses a batch. It has the Kafka error for the response, which errors.Is finds, and the
// reason.
type Error struct {
	Code    *kerr.Error // CorruptMessage, InvalidRecord, UnsupportedForMessageFormat, …
	Reason  string
	Records []Refused // that have caused the error; none if it is about the whole batch
}

// Refused is a record for which its batch is refused.
type Refused struct {
	Index  int32   // in the batch
	Reason *string // nil: that of the batch
}

func (e *Error) Error() string { return "record: " + e.Reason + " (" + e.Code.Message + ")" }

// Unwrap returns the Kafka error.
func (e *Error) Unwrap() error { return e.Code }

func corrupt(format string, args ...any) error {
	return &Error{Code: kerr.CorruptMessage, Reason: fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error {
	return &Error{Code: kerr.InvalidRecord, Reason: fmt.Sprintf(format, args...)}
}

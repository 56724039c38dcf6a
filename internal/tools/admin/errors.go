package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// refusal is an error of the cluster with the text that Apache's clients show for it.
type refusal struct {
	err  error
	text string
}

func (r *refusal) Error() string {
	var known *kerr.Error
	switch {
	case r.text != "":
		return r.text
	case errors.As(r.err, &known):
		return known.Description
	}
	return r.err.Error()
}

func (r *refusal) Unwrap() error { return r.err }

// Refused returns an error with the cluster's own text, which may be empty, or nil for no error.
func Refused(err error, text string) error {
	if err == nil {
		return nil
	}
	return &refusal{err, text}
}

// RefusedCode is like Refused for the fields of a response.
func RefusedCode(code int16, text *string) error {
	if text == nil {
		text = new(string)
	}
	return Refused(kerr.ErrorForCode(code), *text)
}

// IsAny reports whether err is one of the targets.
func IsAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// ErrOutcomeUnknown marks the error of a change that the cluster has neither confirmed nor refused.
var ErrOutcomeUnknown = errors.New("it is not known whether the change was made, or will be: look before you repeat it")

// Outcome takes the error of a request for a change. Unless that is nil or a refusal, it adds ErrOutcomeUnknown.
func Outcome(err error) error {
	refused := errors.As(err, new(*kerr.Error)) &&
		!IsAny(err, kerr.RequestTimedOut, kerr.NetworkException, kerr.UnknownServerError, kerr.NotEnoughReplicasAfterAppend)
	if err == nil || refused {
		return err
	}
	return fmt.Errorf("%w; %w", Refused(err, strings.TrimSuffix(err.Error(), ".")), ErrOutcomeUnknown)
}

// Partly takes the error of a change of several things. If some have changed, it names them and
// those that failed. sentence has a %s for the former: "the offsets of %s are changed".
func Partly(sentence string, changed, failed []string, err error) error {
	if err == nil || len(changed) == 0 {
		return err
	}
	return fmt.Errorf("%s, but for %s: %w", fmt.Sprintf(sentence, Some(changed)), Some(failed), err)
}

// RefusesLogin reports whether a broker has not let the user in.
func RefusesLogin(err error) bool {
	return IsAny(err, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState)
}

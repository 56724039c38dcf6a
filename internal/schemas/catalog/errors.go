package catalog

import "fmt"

// Code is the error_code of Confluent's REST interface. Its first three digits are the HTTP status.
type Code int

// The codes that clients know.
const (
	NoSubject         Code = 40401
	NoVersion         Code = 40402
	NoSchema          Code = 40403
	SubjectDeleted    Code = 40404
	SubjectNotDeleted Code = 40405
	VersionDeleted    Code = 40406
	VersionNotDeleted Code = 40407
	NoSettings        Code = 40408
	NoMode            Code = 40409
	Incompatible      Code = 40901
	InvalidSchema     Code = 42201
	InvalidVersion    Code = 42202
	InvalidLevel      Code = 42203
	InvalidMode       Code = 42204
	NotPermitted      Code = 42205
	StillReferenced   Code = 42206
	InvalidSubject    Code = 42208
	TooLarge          Code = 42209
	InvalidRuleSet    Code = 42210
	ContextNotEmpty   Code = 42211
	StoreFailed       Code = 50001
	StoreTimedOut     Code = 50002
)

// Error is a refusal, in the form in which a client gets it.
type Error struct {
	Code    Code   `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(code Code, format string, values ...any) error {
	return &Error{code, fmt.Sprintf(format, values...)}
}

func noSubject(subject string) error { return Errorf(NoSubject, "Subject '%s' not found.", subject) }

func noRules(what string) error {
	return Errorf(InvalidRuleSet, "%s has a rule set. This registry does not support rules, and does not drop them, because a rule may ask for encryption.", what)
}

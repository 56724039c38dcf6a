package catalog

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// A subject outside the default context is called :.CONTEXT:NAME. The settings and the mode of a whole context are those
// of the subject without a NAME, which is "" in the default context.
const (
	defaultContext = "."
	// AnyContext begins a prefix of subjects that matches in all contexts.
	AnyContext = ":*:"
	// allContexts has the settings and the mode for contexts without their own.
	allContexts = ":.__GLOBAL:"

	subjectBytesMax = 1024
)

func split(subject string) (context, name string) {
	if !strings.HasPrefix(subject, ":.") {
		return defaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

func join(context, name string) string {
	if context == defaultContext {
		return name
	}
	return ":" + context + ":" + name
}

// Qualify returns the one spelling of a subject that the methods of a Catalog take. A subject that names no context is
// in the given one; "" is the default context.
func Qualify(context, subject string) string {
	if strings.HasPrefix(subject, ":.") {
		return join(split(subject))
	}
	return join("."+strings.TrimPrefix(strings.Trim(context, ":"), "."), subject)
}

func contextOf(subject string) string {
	context, _ := split(subject)
	return context
}

func hasPrefix(subject, prefix string) bool {
	context, name := split(subject)
	if start, found := strings.CutPrefix(prefix, AnyContext); found {
		return strings.HasPrefix(name, start)
	}
	wanted, start := split(prefix)
	return context == wanted && strings.HasPrefix(name, start)
}

// checkScope checks the name of a subject or a context that is about to be stored.
func checkScope(subject string) error {
	_, name := split(subject)
	switch {
	case len(subject) > subjectBytesMax:
		return Errorf(InvalidSubject, "The name of a subject can have at most %d bytes.", subjectBytesMax)
	case !utf8.ValidString(subject), strings.ContainsFunc(subject, unicode.IsControl):
		return Errorf(InvalidSubject, "The subject %q has a control character, or is not UTF-8.", subject)
	case name == "__GLOBAL", name == "__EMPTY", strings.HasPrefix(name, AnyContext), strings.HasPrefix(name, ":."):
		return Errorf(InvalidSubject, "The name '%s' is reserved.", name)
	}
	return nil
}

func checkSubject(subject string) error {
	if _, name := split(subject); name == "" || strings.HasPrefix(subject, allContexts) {
		return Errorf(InvalidSubject, "'%s' is not the name of a subject.", subject)
	}
	return checkScope(subject)
}

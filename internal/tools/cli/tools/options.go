package tools

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// option is an option of one of Apache's tools. They take it as "--name value" and "--name=value",
// also with one dash, and shortened as long as it is clear.
type option struct {
	name  string
	value valueKind
	about string
	// instead is set if understudy does not support the option: it says what to use instead.
	instead string
}

type valueKind int

const (
	noValue valueKind = iota
	textValue
	fileValue   // a path, which is not empty
	maybeValue  // the option may be followed by a value
	intValue    // a number of 32 bits
	numberValue // a number of 64 bits
	manyValues  // the option can be repeated
	someValues  // all words up to the next option, as if the option were repeated
)

// everyTool are the options that all tools have.
var everyTool = []option{{"help", noValue, "Print this text.", ""}, {"version", noValue, "Print the version.", ""}}

// given is one use of an option.
type given struct{ name, value string }

// arguments is a command line, in its order.
type arguments struct {
	given   []given
	command []string // everything from the first word on that belongs to no option
}

func (a *arguments) has(name string) bool {
	return slices.ContainsFunc(a.given, func(g given) bool { return g.name == name })
}

// all returns the values of an option that can be repeated.
func (a *arguments) all(name string) []string {
	var values []string
	for _, g := range a.given {
		if g.name == name {
			values = append(values, g.value)
		}
	}
	return values
}

// text returns the last value of an option, or "". Only has can tell an empty value from none.
func (a *arguments) text(name string) string {
	if values := a.all(name); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// number returns the value of an option, or fallback if it is not given. parse has checked it.
func (a *arguments) number(name string, fallback int64) int64 {
	if !a.has(name) {
		return fallback
	}
	number, _ := strconv.ParseInt(a.text(name), 10, 64)
	return number
}

// one returns the only one of the options that is given. Otherwise it returns "".
func (a *arguments) one(names ...string) string {
	found := ""
	for _, name := range names {
		if a.has(name) {
			if found != "" {
				return ""
			}
			found = name
		}
	}
	return found
}

// require returns an error that names the first of the options that is not given.
func (a *arguments) require(names ...string) error {
	for _, name := range names {
		if !a.has(name) {
			return usageError(fmt.Sprintf("Missing required argument \"[%s]\"", name))
		}
	}
	return nil
}

// exclude returns an error if an option is given together with one of the others.
func (a *arguments) exclude(name string, others ...string) error {
	for _, other := range others {
		if a.has(name) && a.has(other) {
			return usageError(fmt.Sprintf("Option \"[%s]\" can't be used with option \"[%s]\"", name, other))
		}
	}
	return nil
}

// parse reads a command line. With takesCommand, it can end with a command, which is not an option.
func parse(options []option, takesCommand bool, args []string) (*arguments, error) {
	parsed := &arguments{}
	for i := 0; i < len(args); i++ {
		if !strings.HasPrefix(args[i], "-") {
			if takesCommand {
				parsed.command = args[i:]
				return parsed, nil
			}
			return nil, usageError(fmt.Sprintf("%s belongs to no option", args[i]))
		}
		name, value, assigned := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(args[i], "-"), "-"), "=")
		option, err := findOption(options, name)
		if err != nil {
			return nil, err
		}
		if option.instead != "" {
			return nil, usageError(fmt.Sprintf("understudy does not support the option --%s: %s", option.name, option.instead))
		}
		next := i+1 < len(args)
		switch {
		case assigned || option.value == noValue:
		case next && (option.value != maybeValue || !strings.HasPrefix(args[i+1], "-")):
			i++
			value = args[i]
		case option.value != maybeValue:
			return nil, usageError(fmt.Sprintf("Option %s requires an argument", option.name))
		}
		if err := option.check(value); err != nil {
			return nil, err
		}
		parsed.given = append(parsed.given, given{option.name, value})
		for option.value == someValues && i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") {
			i++
			parsed.given = append(parsed.given, given{option.name, args[i]})
		}
	}
	return parsed, nil
}

// check returns an error unless the option can have the value.
func (o *option) check(value string) error {
	switch o.value {
	case noValue:
		if value != "" && value != "true" { // Apache's tools take --execute=false for --execute
			return usageError(fmt.Sprintf("Option %s takes no argument: give it alone, or leave it out", o.name))
		}
	case intValue, numberValue:
		if _, err := strconv.ParseInt(value, 10, map[valueKind]int{intValue: 32, numberValue: 64}[o.value]); err != nil {
			return usageError(fmt.Sprintf("Cannot parse argument '%s' of option %s", value, o.name))
		}
	}
	return nil
}

// check returns an error if an option that takes one value has different ones, or a file has no name. A call that
// only looks at a cluster may have both in the options for its connection, as wrappers with defaults make them.
func (a *arguments) check(options []option, lastCounts bool) error {
	looks := a.has("list") || a.has("describe")
	for _, option := range options {
		switch values := slices.Compact(a.all(option.name)); {
		case looks && (option.name == "bootstrap-server" || option.name == "command-config"):
		case option.value == fileValue && slices.Contains(values, ""):
			return usageError(fmt.Sprintf("Option %s requires the name of a file, but its argument is empty", option.name))
		case len(values) > 1 && !lastCounts && !slices.Contains([]valueKind{noValue, manyValues, someValues}, option.value):
			return usageError(fmt.Sprintf("Found multiple arguments for option %s, but you asked for only one", option.name))
		}
	}
	return nil
}

func findOption(options []option, name string) (*option, error) {
	var found []option
	for _, option := range append(slices.Clone(options), everyTool...) {
		if option.name == name {
			return &option, nil
		}
		if name != "" && strings.HasPrefix(option.name, name) {
			found = append(found, option)
		}
	}
	if len(found) != 1 {
		return nil, usageError(name + " is not a recognized option")
	}
	return &found[0], nil
}

// usage lists the options for --help.
func usage(options []option) string {
	var text strings.Builder
	for _, option := range append(slices.Clone(options), everyTool...) {
		if option.instead != "" {
			continue
		}
		value := map[valueKind]string{
			textValue: " TEXT", fileValue: " FILE", maybeValue: " [TEXT]", intValue: " NUMBER", numberValue: " NUMBER",
			manyValues: " TEXT", someValues: " TEXT…",
		}[option.value]
		fmt.Fprintf(&text, "  %-32s %s\n", "--"+option.name+value, option.about)
	}
	return text.String()
}

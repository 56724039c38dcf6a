package tools

import (
	"fmt"
	"slices"
	"strings"

	"understudy/internal/process/profile"
)

// properties returns the properties of a file, which one option names, and of KEY=VALUE, which
// another option has. The latter take precedence.
func (a *arguments) properties(file, pairs string) (map[string]string, error) {
	properties, err := profile.Read(a.text(file))
	if err != nil {
		return nil, err
	}
	for _, pair := range a.all(pairs) {
		name, value, _ := strings.Cut(pair, "=")
		properties[name] = profile.Trim(name, value)
	}
	return properties, nil
}

// take removes a property that a tool handles itself, and returns its value.
func take(properties map[string]string, name string) string {
	value := properties[name]
	delete(properties, name)
	return value
}

// takeChoice is like take for a property whose value is one of some words, in any case. It returns the word, or ""
// without the property.
func takeChoice(properties map[string]string, name string, words ...string) (string, error) {
	value, given := properties[name]
	word := strings.ToLower(take(properties, name))
	if last := len(words) - 1; given && !slices.Contains(words, word) {
		return "", usageError(fmt.Sprintf("%s=%s: use %s or %s", name, value, strings.Join(words[:last], ", "), words[last]))
	}
	return word, nil
}

// takeSwitch is like takeChoice for a property that is true by default.
func takeSwitch(properties map[string]string, name string) (bool, error) {
	word, err := takeChoice(properties, name, "true", "false")
	return word != "false", err
}

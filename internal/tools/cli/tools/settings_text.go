package tools

import (
	"errors"
	"strings"
)

var errSettings = errors.New(`requirement failed: Invalid entity config: all configs to be added must be in the format "key=val".`)

// parseSettings reads KEY=VALUE,KEY=[VALUE,VALUE]. Of two values for a key, the last counts, as in Apache's tool.
func parseSettings(text string) (map[string]string, error) {
	settings := map[string]string{}
	for more := true; more; more = text != "" {
		name, rest, found := strings.Cut(text, "=")
		var value string
		if rest = strings.TrimSpace(rest); strings.HasPrefix(rest, "[") {
			var closed bool
			value, text, closed = strings.Cut(rest[1:], "]")
			after, next, _ := strings.Cut(text, ",")
			found, text = found && closed && strings.TrimSpace(after) == "", next
		} else {
			value, text, _ = strings.Cut(rest, ",")
			found = found && !strings.Contains(value, "=") // a comma is missing
		}
		if name = strings.TrimSpace(name); !found || name == "" || strings.Contains(name, ",") {
			return nil, errSettings
		}
		if settings[name] = strings.TrimSpace(value); strings.Trim(text, ",") == "" {
			text = ""
		}
	}
	return settings, nil
}

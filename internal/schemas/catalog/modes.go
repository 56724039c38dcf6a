package catalog

import (
	"slices"
	"strings"
)

const (
	readWrite = "READWRITE"
	readOnly  = "READONLY"
	// readOnlyOverride of a context also holds for its subjects that have a mode of their own.
	readOnlyOverride = "READONLY_OVERRIDE"
	// importing takes schemas with given ids and versions, and compares none.
	importing = "IMPORT"
)

func (c *Catalog) mode(subject string) string {
	mode := readWrite
	for _, scope := range slices.Backward(scopes(subject)) {
		if own := c.modes[scope]; own != "" && mode != readOnlyOverride {
			mode = own
		}
	}
	return mode
}

func (c *Catalog) checkWritable(subject string) error {
	if mode := c.mode(subject); mode != readWrite && mode != importing {
		return Errorf(NotPermitted, "Subject '%s' is in read-only mode (%s).", subject, mode)
	}
	return nil
}

// Mode returns that of a subject or a context. Unless inherit is set, it must have its own.
func (c *Catalog) Mode(scope string, inherit bool) (string, error) {
	if !inherit && scope != "" && c.modes[scope] == "" {
		return "", Errorf(NoMode, "Subject '%s' does not have subject-level mode configured", scope)
	}
	return c.mode(scope), nil
}

// SetMode changes that of a subject or a context, and returns it. Without force, an import begins only where no schema is.
// Unlike in Confluent's server, softly deleted schemas remain, and keep their ids.
func (c *Catalog) SetMode(scope, mode string, force bool) (string, []Record, error) {
	if err := checkScope(scope); err != nil {
		return "", nil, err
	}
	mode = strings.ToUpper(mode)
	if modes := []string{readWrite, readOnly, readOnlyOverride, importing}; !slices.Contains(modes, mode) {
		return "", nil, Errorf(InvalidMode, "Invalid mode. Valid values are %s.", strings.Join(modes, ", "))
	}
	if mode == importing && !force && c.mode(scope) != importing {
		for _, subject := range c.subjectsIn(scope) {
			if len(c.versions(subject, false)) > 0 {
				return "", nil, Errorf(NotPermitted, "Cannot import since found existing subjects, such as '%s'. Add force=true to import next to them.", subject)
			}
		}
	}
	return mode, []Record{put(key{Type: modeKey, Subject: scope}, smallValue{Subject: scope, Mode: mode})}, nil
}

// DeleteMode removes that of a subject or a context, and returns it.
func (c *Catalog) DeleteMode(scope string) (string, []Record, error) {
	if scope != "" && c.modes[scope] == "" {
		return "", nil, noSubject(scope)
	}
	return c.mode(scope), c.tombstones(key{Type: modeKey, Subject: scope}), nil
}

package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Settings are those of a subject or a context, as JSON. They keep the fields that only other registries know.
type Settings map[string]json.RawMessage

const levelField = "compatibilityLevel"

var levels = []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

// policy is what Settings mean here.
type policy struct {
	Level            string          `json:"compatibilityLevel"`
	Group            string          `json:"compatibilityGroup"` // the property that compared versions have in common
	Alias            string          `json:"alias"`
	Normalize        bool            `json:"normalize"`
	DefaultMetadata  *Metadata       `json:"defaultMetadata"`
	OverrideMetadata *Metadata       `json:"overrideMetadata"`
	DefaultRuleSet   json.RawMessage `json:"defaultRuleSet"`
	OverrideRuleSet  json.RawMessage `json:"overrideRuleSet"`
}

var (
	supportedSettings = []string{levelField, "compatibilityGroup", "alias", "normalize", "defaultMetadata", "overrideMetadata"}
	// fixedSettings has the values that describe this registry, for settings that it cannot change.
	fixedSettings = map[string]string{
		"validateFields": "false", "validateRules": "false", "validateNewSchemas": "true", "compatibilityPolicy": `"STRICT"`, "aliasForDeks": `""`,
	}
)

func (s Settings) policy() (p policy, err error) {
	err = json.Unmarshal(encode(s), &p)
	return p, err
}

func (p policy) hasRules() bool { return !isEmpty(p.DefaultRuleSet) || !isEmpty(p.OverrideRuleSet) }

func (s Settings) withoutNulls() Settings {
	maps.DeleteFunc(s, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	return s
}

func (c *Catalog) applySettings(scope string, data []byte) error {
	if data == nil {
		delete(c.settings, scope)
		return nil
	}
	s := Settings{}
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	if _, err := s.policy(); err != nil {
		return err
	}
	delete(s, "subject")
	c.settings[scope] = s.withoutNulls()
	return nil
}

// scopes returns where the settings and the mode of a subject come from, the strongest first.
func scopes(subject string) []string {
	return []string{subject, join(contextOf(subject), ""), allContexts}
}

// inherited returns the settings of the strongest scope that has any. As in Confluent's server 8.2, they are not merged:
// a subject that sets only normalize has the level BACKWARD, whatever its context says.
func (c *Catalog) inherited(subject string) Settings {
	s := Settings{levelField: encode("BACKWARD")}
	for _, scope := range scopes(subject) {
		if own, found := c.settings[scope]; found {
			maps.Copy(s, own)
			break
		}
	}
	return s
}

func (c *Catalog) policy(subject string) policy {
	p, _ := c.inherited(subject).policy() // applySettings has checked each field
	return p
}

// Settings returns those of a subject or a context. Unless inherit is set, it must have some of its own.
func (c *Catalog) Settings(scope string, inherit bool) (Settings, error) {
	if _, found := c.settings[scope]; !found && !inherit && scope != "" {
		return nil, Errorf(NoSettings, "Subject '%s' does not have subject-level compatibility configured", scope)
	}
	return c.inherited(scope), nil
}

// Alias returns the subject that a name represents: usually itself.
func (c *Catalog) Alias(subject string) string {
	var alias string
	if json.Unmarshal(c.settings[subject]["alias"], &alias) != nil || alias == "" {
		return subject
	}
	return Qualify(contextOf(subject), alias)
}

// Configure changes the settings that a request has, and returns all of the scope. Request and answer call the level
// "compatibility".
func (c *Catalog) Configure(scope string, request Settings) (Settings, []Record, error) {
	if err := cmp.Or(checkScope(scope), c.checkWritable(scope)); err != nil {
		return nil, nil, err
	}
	changes, err := changesOf(request)
	if err != nil {
		return nil, nil, err
	}
	stored := Settings{}
	maps.Copy(stored, c.settings[scope])
	maps.Copy(stored, changes)
	answer := maps.Clone(stored)
	if scope != "" {
		stored["subject"] = encode(scope)
	}
	if level, found := answer[levelField]; found {
		answer["compatibility"] = level
		delete(answer, levelField)
	}
	return answer, []Record{put(key{Type: configKey, Subject: scope}, stored)}, nil
}

// changesOf checks a request, and returns the fields to store.
func changesOf(request Settings) (Settings, error) {
	changes := maps.Clone(request).withoutNulls()
	if level, found := changes["compatibility"]; found {
		changes[levelField] = level
	}
	p, err := changes.policy()
	if err != nil {
		return nil, Errorf(InvalidLevel, "Invalid settings: %v", err)
	}
	if p.hasRules() {
		return nil, noRules("The request")
	}
	for _, name := range sortedKeys(fixedSettings) {
		if value, found := changes[name]; found && string(value) != fixedSettings[name] {
			return nil, Errorf(NotPermitted, "This registry supports only %s for the setting %s.", fixedSettings[name], name)
		}
	}
	if _, found := changes[levelField]; found {
		level := strings.ToUpper(p.Level)
		if !slices.Contains(levels, level) {
			return nil, Errorf(InvalidLevel, "Invalid compatibility level. Valid values are %s.", strings.Join(levels, ", "))
		}
		changes[levelField] = encode(level)
	}
	if p.Alias != "" {
		if err := checkSubject(p.Alias); err != nil {
			return nil, err
		}
	}
	kept := Settings{}
	for _, name := range supportedSettings {
		if value, found := changes[name]; found {
			kept[name] = value
		}
	}
	// Only the fields that every registry knows, in their spelling.
	for name, m := range map[string]*Metadata{"defaultMetadata": p.DefaultMetadata, "overrideMetadata": p.OverrideMetadata} { // any order: distinct fields
		if m != nil {
			kept[name] = encode(m)
		}
	}
	return kept, nil
}

// DeleteSettings removes those of a subject or a context, and returns them.
func (c *Catalog) DeleteSettings(scope string) (Settings, []Record, error) {
	old, err := c.Settings(scope, false)
	if err != nil {
		return nil, nil, noSubject(scope)
	}
	return old, c.tombstones(key{Type: configKey, Subject: scope}), c.checkWritable(scope)
}

package catalog

import "slices"

// DeleteSubject deletes all versions of a subject, and returns their numbers. A permanent deletion must follow a soft one.
func (c *Catalog) DeleteSubject(subject string, permanent bool) ([]int32, []Record, error) {
	all, live := c.subjects[subject], c.versions(subject, false)
	switch {
	case len(all) == 0:
		return nil, nil, noSubject(subject)
	case permanent && len(live) > 0:
		return nil, nil, Errorf(SubjectNotDeleted, "Subject '%s' was not deleted first before being permanently deleted", subject)
	case permanent:
		records, err := c.erase(all)
		return numbers(all), records, err
	case len(live) == 0:
		return nil, nil, Errorf(SubjectDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", subject)
	}
	// The record names the highest of all versions, because compaction lets it replace the one of an earlier deletion.
	record := put(key{Type: deleteSubjectKey, Subject: subject}, smallValue{Subject: subject, Version: all[len(all)-1].number})
	return numbers(live), []Record{record}, c.checkDeletion(live, false)
}

// DeleteVersion deletes one version, and returns its number. A permanent deletion must follow a soft one.
func (c *Catalog) DeleteVersion(subject string, number int32, permanent bool) (int32, []Record, error) {
	v, err := c.find(subject, number, true)
	switch {
	case err != nil:
		return 0, nil, err
	case permanent && !v.deleted:
		return 0, nil, Errorf(VersionNotDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", subject, v.number)
	case permanent:
		records, err := c.erase([]*version{v})
		return v.number, records, err
	case v.deleted:
		return 0, nil, Errorf(VersionDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", subject, v.number)
	}
	return v.number, []Record{v.record(true)}, c.checkDeletion([]*version{v}, false)
}

// erase deletes versions of one subject permanently.
func (c *Catalog) erase(versions []*version) ([]Record, error) {
	records := []Record{c.keepHighestID(versions[0].schema.context)}
	for _, v := range versions {
		records = append(records, c.tombstones(v.key())...)
	}
	if subject := versions[0].subject; len(versions) == len(c.subjects[subject]) {
		records = append(records, c.forget(subject)...)
	}
	return records, c.checkDeletion(versions, true)
}

// forget deletes the settings and the mode of a subject that loses its last version permanently.
func (c *Catalog) forget(subject string) (records []Record) {
	if _, found := c.settings[subject]; found {
		records = c.tombstones(key{Type: configKey, Subject: subject})
	}
	if c.modes[subject] != "" {
		records = append(records, c.tombstones(key{Type: modeKey, Subject: subject})...)
	}
	return records
}

// checkDeletion protects referenced versions. The id of a softly deleted version still resolves, so its references
// prevent a permanent deletion.
func (c *Catalog) checkDeletion(versions []*version, permanent bool) error {
	for _, v := range versions {
		for _, s := range c.referrers[v.place] {
			for _, user := range s.versions {
				if (permanent || !user.deleted) && !slices.Contains(versions, user) {
					return Errorf(StillReferenced, "One or more references exist to version %d of subject '%s', such as in version %d of '%s'.",
						v.number, v.subject, user.number, user.subject)
				}
			}
		}
	}
	return c.checkWritable(versions[0].subject)
}

// DeleteContext removes an empty context from the list. Its ids are not given out again.
func (c *Catalog) DeleteContext(context string) ([]Record, error) {
	scope := Qualify(context, "")
	switch {
	case scope == "":
		return nil, Errorf(NotPermitted, "The default context cannot be deleted.")
	case len(c.subjectsIn(scope)) > 0:
		return nil, Errorf(ContextNotEmpty, "The context '%s' is not empty.", contextOf(scope))
	}
	return c.tombstones(key{Type: contextKey, Tenant: tenant, Context: contextOf(scope)}), c.checkWritable(scope)
}

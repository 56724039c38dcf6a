package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

const cordonedLogDirs = "cordoned.log.dirs"

// logDirs returns the log directories, and the key that names them.
func (s *settings) logDirs() (key string, dirs []string) {
	key = "log.dirs"
	if _, given := s.text(key); !given { // if log.dirs is empty, do not use log.dir's default: like Kafka, report a mistake
		key = "log.dir"
	}
	return key, s.list(key)
}

// CheckFolders returns an error if a broker would misread the paths that a program puts into its settings. The log
// directories are below data, unless the properties name others. The tier is for TierInto, and can be empty.
func CheckFolders(data, tier string, properties map[string]string) error {
	if tier != strings.TrimSpace(tier) {
		return fmt.Errorf("the directory of tiered storage %q has a space at its start or end, which a broker drops: choose another path", tier)
	}
	if _, given := properties["log.dirs"]; given {
		return nil
	}
	dir := filepath.Join(data, "broker-1", "log")
	switch {
	case strings.Contains(dir, ","):
		return fmt.Errorf("the data directory %q has a comma, which separates the directories in log.dirs: choose a path without one", data)
	case dir != strings.TrimSpace(dir):
		return fmt.Errorf("the data directory %q begins with a space, which a broker drops: choose another path", data)
	}
	if reason, _, _ := brokerKeys.byName["log.dirs"].misread("log.dirs", dir); reason != "" {
		return fmt.Errorf("the data directory %q goes into log.dirs, and %s: choose another path", data, reason)
	}
	return nil
}

// cordonedLogDirs returns the entries of log.dirs that cordoned.log.dirs names, and a name that matches none.
// DescribeLogDirs shows absolute paths, so these match relative entries, too.
func (s *settings) cordonedLogDirs() (cordoned []string, unknown string) {
	_, dirs := s.logDirs()
	names := s.list(cordonedLogDirs)
	if slices.Equal(names, []string{"*"}) {
		return dirs, ""
	}
	for _, dir := range dirs {
		if slices.ContainsFunc(names, samePath(dir)) {
			cordoned = append(cordoned, dir)
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(dirs, samePath(name)) {
			return cordoned, name
		}
	}
	return cordoned, ""
}

func samePath(a string) func(b string) bool {
	absolute := func(path string) string {
		if result, err := filepath.Abs(path); err == nil {
			return result
		}
		return filepath.Clean(path)
	}
	return func(b string) bool { return absolute(a) == absolute(b) }
}

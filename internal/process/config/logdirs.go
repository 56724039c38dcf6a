package config

import (
	"path/filepath"
	"slices"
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

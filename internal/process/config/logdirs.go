package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

const cordonedLogDirs = "cordoned.log.dirs"

// oneLogDir is for the paths that log.dirs cannot express.
const oneLogDir = "understudy.log.dir"

// logDirs returns the log directories, and the key that names them.
func (s *settings) logDirs() (key string, dirs []string) {
	key = "log.dirs"
	if _, given := s.text(key); !given { // if log.dirs is empty, do not use log.dir's default: like Kafka, report a mistake
		if dir := s.str(oneLogDir); dir != "" {
			return oneLogDir, []string{dir}
		}
		key = "log.dir"
	}
	return key, s.list(key)
}

// LogInto returns the setting that makes a path the only log directory, whatever characters it has.
func LogInto(dir string) (key, value string) {
	dir = untrimmable(dir)
	if reason, _, _ := brokerKeys.byName["log.dirs"].misread("log.dirs", dir); reason != "" || strings.Contains(dir, ",") {
		return oneLogDir, dir
	}
	return "log.dirs", dir
}

// untrimmable returns the path of a directory without spaces at its ends, which a broker drops from all values.
func untrimmable(dir string) string {
	if dir != strings.TrimLeftFunc(dir, unicode.IsSpace) {
		dir = "./" + dir
	}
	if dir != strings.TrimSpace(dir) {
		dir += "/"
	}
	return dir
}

// CheckFolders returns an error for a directory that does not exist, and whose path a shell should have expanded.
func CheckFolders(dirs ...string) error {
	for _, dir := range dirs {
		if _, err := os.Stat(dir); err != nil && (strings.HasPrefix(dir, "~") || strings.HasPrefix(dir, "$")) {
			return fmt.Errorf("the directory %q begins with %s, which only a shell replaces: write the whole path", dir, dir[:1])
		}
	}
	return nil
}

// CheckSystem refuses to run servers on Windows. The logs rely on synced directories, and on renaming and deleting open files.
func CheckSystem(system string) error {
	if system == "windows" {
		return errors.New("on Windows, understudy has only the commands that work with a cluster; run its servers in WSL 2 or in a container")
	}
	return nil
}

// DiskIgnoresCase reports whether a log directory of a running broker takes Orders-0 and orders-0 for the same folder,
// as those of macOS do by default.
func (b *Broker) DiskIgnoresCase() bool {
	return slices.ContainsFunc(b.LogDirs, func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, "META.PROPERTIES"))
		return err == nil
	})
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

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

// CheckClusterFolders checks the directories of a whole cluster in one process. It refuses those of a single server: the
// cluster would not have that server's data, and a broker does not start with other folders among its partitions.
func CheckClusterFolders(data, tier string) error {
	has := func(parts ...string) bool {
		_, err := os.Stat(filepath.Join(parts...))
		return err == nil
	}
	for _, dir := range []string{data, tier} {
		existing, _ := filepath.Abs(dir) // "" without a working directory
		for !has(existing) && existing != filepath.Dir(existing) {
			existing = filepath.Dir(existing)
		}
		if dir != "" && has(existing, "meta.properties") {
			return fmt.Errorf(`%s is the log directory of a single broker: start that with "understudy broker", or choose another directory`, existing)
		}
	}
	// The cluster's own coordinator has no myid. Those of the packages have one, in a folder of the same name.
	single := has(data, "myid") || has(data, "version-2") || has(data, "understudy-coordinator.json") || has(data, "coordinator", "myid")
	if single && !has(data, "broker-1") {
		return fmt.Errorf(`%s has the data of a single coordinator: start that with "understudy coordinator", or choose another directory`, data)
	}
	return CheckFolders(data, tier)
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

// Package datadir compares the data directory of `understudy start` with the configuration that has filled it, before a
// broker starts. A difference that puts records out of reach is an error, and any other gets a warning.
package datadir

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// Start is one start of a cluster in a data directory.
type Start struct {
	Data       string
	Brokers    int
	LastID     int // the id of the last broker that starts
	Properties map[string]string
	Logger     *slog.Logger
}

// BrokerDir returns the folder of a broker.
func BrokerDir(data string, id int) string { return filepath.Join(data, fmt.Sprintf("broker-%d", id)) }

// LogDir returns a broker's log directory, unless log.dirs names others.
func LogDir(data string, id int) string { return filepath.Join(BrokerDir(data, id), "log") }

// flagsFile is in the data directory. Without it, a start only checks less.
const flagsFile = "last-start.json"

// flags is the part of a configuration that the files of the servers do not show. Paths are absolute.
type flags struct {
	Tier       string            `json:"tier,omitempty"`
	LogDirs    []string          `json:"logDirs,omitempty"`    // unless they are in the data directory
	Properties []string          `json:"properties,omitempty"` // only the keys: values can be passwords
	Retention  map[string]string `json:"retention,omitempty"`  // the values of retentionKeys
}

func (s *Start) flagsOf(settings *config.Broker) flags {
	absolute := func(path string) string {
		whole, _ := filepath.Abs(path) // "" without a working directory
		return cmp.Or(whole, path)
	}
	f := flags{Properties: slices.Sorted(maps.Keys(s.Properties)), Retention: retentionOf(s.Properties)}
	if root := settings.Values[config.TierRoot]; root != "" {
		f.Tier = absolute(root)
	}
	for _, dir := range settings.LogDirs {
		f.LogDirs = append(f.LogDirs, absolute(dir))
	}
	if slices.Equal(f.LogDirs, []string{absolute(LogDir(s.Data, 1))}) {
		f.LogDirs = nil // the directory can be moved
	}
	return f
}

func storedFlags(data string) (last flags) {
	if text, err := os.ReadFile(filepath.Join(data, flagsFile)); err == nil && json.Unmarshal(text, &last) != nil {
		return flags{} // a crash has torn it
	}
	return last
}

// Remember stores what the next start compares. The settings are those of the first broker.
func (s *Start) Remember(settings *config.Broker) error {
	text, err := json.Marshal(s.flagsOf(settings))
	path := filepath.Join(s.Data, flagsFile)
	if before, missing := os.ReadFile(path); err != nil || bytes.Equal(before, text) || (missing != nil && string(text) == "{}") {
		return err
	}
	return os.WriteFile(path, text, 0o644)
}

// Brokers returns how many brokers have run in a data directory.
func Brokers(data string) (count int) {
	for isLogDir(LogDir(data, count+1)) {
		count++
	}
	return count
}

func isLogDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "meta.properties"))
	return err == nil
}

// Check compares a used data directory with the first broker's settings. The ensemble must serve.
func (s *Start) Check(ctx context.Context, settings *config.Broker, ensemble zkclient.Config) error {
	last, now := storedFlags(s.Data), s.flagsOf(settings)
	if err := s.checkLogDirs(last.LogDirs, now.LogDirs); err != nil {
		return err
	}
	for _, key := range last.Properties {
		if !slices.Contains(now.Properties, key) {
			s.warn(key, "the last start of this data directory has set it, and this one does not")
		}
	}
	last.Tier = cmp.Or(last.Tier, now.Tier)
	fewer, otherTier := s.Brokers < Brokers(s.Data), last.Tier != now.Tier || (now.Tier != "" && !exists(now.Tier))
	if !fewer && !otherTier {
		return nil
	}
	session, err := zkclient.Connect(ctx, ensemble)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // otherwise it expires
	znodes := registry.New(session, s.Logger)
	topics, err := znodes.EntityConfigs(ctx, "topics")
	if err == nil && fewer {
		err = s.checkBrokers(ctx, znodes, topics)
	}
	if err == nil && otherTier {
		err = s.checkTier(last.Tier, now.Tier, topics)
	}
	return err
}

func (s *Start) warn(key, format string, values ...any) {
	config.Warn(s.Logger, []config.Warning{{Key: key, Message: fmt.Sprintf(format, values...)}})
}

func (s *Start) checkLogDirs(last, now []string) error {
	own := []string{LogDir(s.Data, 1)}
	if now == nil {
		now = own
	}
	if last == nil && isLogDir(own[0]) {
		last = own
	} else if last == nil {
		last = strings.Split(own[0], ",") // where early versions have put the logs
	}
	left := slices.DeleteFunc(slices.Clone(last), func(dir string) bool {
		return !isLogDir(dir) || slices.ContainsFunc(now, func(other string) bool { return isSameFile(dir, other) })
	})
	switch {
	case len(left) == 0:
	case slices.ContainsFunc(now, isLogDir):
		s.warn("log.dirs", "the partitions in %s are left out", strings.Join(left, ", "))
	default:
		return fmt.Errorf("the data directory %s has its records in %s, and log.dirs is now %s: name the former, move them, "+
			"or use a new data directory", s.Data, strings.Join(left, ","), strings.Join(now, ","))
	}
	return nil
}

// checkBrokers returns an error if the brokers that start have too few replicas of a partition to take writes.
func (s *Start) checkBrokers(ctx context.Context, znodes *registry.Registry, settings map[string]map[string]string) error {
	names, err := znodes.Topics(ctx, false)
	if err != nil {
		return err
	}
	topics, err := znodes.TopicAssignments(ctx, names, false)
	if err != nil {
		return err
	}
	stored, lacking := Brokers(s.Data), false
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(topics))) { // those of users first
		needed, _ := strconv.Atoi(cmp.Or(settings[name]["min.insync.replicas"], s.Properties["min.insync.replicas"])) // or 0
		for _, p := range topics[name].Partitions {
			present := slices.DeleteFunc(slices.Clone(p.Replicas), func(id cluster.BrokerID) bool { return int(id) > s.LastID })
			if len(present) < min(max(needed, 1), len(p.Replicas)) {
				return fmt.Errorf("the data directory %s has %d brokers, and topic %s does not work with %d: give --brokers %d, "+
					"or use a new data directory", s.Data, stored, name, s.Brokers, stored)
			}
			lacking = lacking || len(present) < len(p.Replicas)
		}
	}
	if lacking {
		s.warn("--brokers", "the data directory has %d brokers, and partitions lack the replicas of those that do not start", stored)
	}
	return nil
}

// checkTier returns an error if tiered topics would not find their copies.
func (s *Start) checkTier(last, now string, settings map[string]map[string]string) error {
	tiered := slices.DeleteFunc(slices.Sorted(maps.Keys(settings)), func(topic string) bool {
		return !strings.EqualFold(strings.TrimSpace(settings[topic]["remote.storage.enable"]), "true")
	})
	stored, unreadable := os.ReadDir(last)
	found, _ := os.ReadDir(now) // none if it is missing
	switch {
	case len(tiered) == 0:
	case last == now:
		s.warn("--tier", "%s does not exist, so topics such as %s lack their old records", now, tiered[0])
	case now == "", unreadable != nil && len(found) == 0,
		slices.ContainsFunc(stored, func(entry os.DirEntry) bool { return !exists(filepath.Join(now, entry.Name())) }):
		return fmt.Errorf("topic %s keeps records in tiered storage, which was in %s: give that as --tier, or the place to which "+
			"you have moved it; to continue with another store, delete %s", tiered[0], last, filepath.Join(s.Data, flagsFile))
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func isSameFile(a, b string) bool {
	first, err1 := os.Stat(a)
	second, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(first, second)
}

package plan

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Setting is one of a topic at the source.
type Setting struct {
	Value string
	Own   bool // the topic has it, and not only its broker
}

const minISRKey = "min.insync.replicas"

// IsLocal reports whether a setting depends on a cluster's brokers or on its store. The standby keeps its own.
func IsLocal(key string) bool {
	return key == minISRKey || key == "message.format.version" || strings.HasSuffix(key, ".throttled.replicas") ||
		strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.")
}

// Settings returns the settings that a topic needs on the standby to behave as at the source. The source's defaults count,
// too: otherwise ours would delete what it keeps. unknown are the topic's own settings that we cannot have.
func Settings(source map[string]Setting, present, defaults map[string]string, valid func(key, value string) bool) (wanted map[string]string, unknown []string) {
	wanted = map[string]string{}
	for key, value := range present { // any order: it fills a map
		if _, given := source[key]; !given || IsLocal(key) {
			wanted[key] = value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(source)) {
		switch setting := source[key]; {
		case IsLocal(key), !setting.Own && setting.Value == defaults[key]:
		case valid(key, setting.Value):
			wanted[key] = setting.Value
		case setting.Own:
			unknown = append(unknown, key)
		}
	}
	return wanted, unknown
}

// DeleteRetention returns delete.retention.ms, and whether the topic is compacted.
func DeleteRetention(settings map[string]Setting) (time.Duration, bool) {
	ms, err := strconv.ParseInt(settings["delete.retention.ms"].Value, 10, 64)
	return time.Duration(min(ms, 1<<40)) * time.Millisecond, err == nil && strings.Contains(settings["cleanup.policy"].Value, "compact")
}

// AddMinISR gives a new topic a min.insync.replicas that tolerates as many failures as at the source, or the standby's
// default if that is higher. With more than its replicas, the topic would take no record.
func AddMinISR(settings map[string]string, source map[string]Setting, defaults map[string]string, sourceReplicas, replicas int) {
	theirs, _ := strconv.Atoi(source[minISRKey].Value)
	ours, _ := strconv.Atoi(defaults[minISRKey])
	if wanted := min(max(min(theirs, theirs+replicas-sourceReplicas), ours), replicas); wanted != ours {
		settings[minISRKey] = strconv.Itoa(wanted)
	}
}

// Copied is the set of the ACLs and quotas that came from the source. The standby removes only those, so its brokers and
// operators keep the rights that only it has. It holds hashes, so that 100,000 entries fit into a znode.
type Copied map[[copiedBytes]byte]bool

const copiedBytes = 8

func hashOf(entry string) [copiedBytes]byte {
	sum := sha256.Sum256([]byte(entry))
	return [copiedBytes]byte(sum[:])
}

// Add adds an entry.
func (c Copied) Add(entry string) { c[hashOf(entry)] = true }

// Has reports whether an entry was added.
func (c Copied) Has(entry string) bool { return c[hashOf(entry)] }

// Encode returns the hashes in order.
func (c Copied) Encode() []byte {
	data := []byte{}
	for _, hash := range slices.SortedFunc(maps.Keys(c), func(a, b [copiedBytes]byte) int { return slices.Compare(a[:], b[:]) }) {
		data = append(data, hash[:]...)
	}
	return data
}

// DecodeCopied is the reverse of Encode.
func DecodeCopied(data []byte) Copied {
	c := Copied{}
	for ; len(data) >= copiedBytes; data = data[copiedBytes:] {
		c[[copiedBytes]byte(data)] = true
	}
	return c
}

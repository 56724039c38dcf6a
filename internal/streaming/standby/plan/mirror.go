package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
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

// Local returns the settings that a new copy of a topic keeps.
func Local(settings map[string]string) map[string]string {
	local := maps.Clone(settings)
	maps.DeleteFunc(local, func(key, _ string) bool { return !IsLocal(key) || strings.HasSuffix(key, ".throttled.replicas") })
	return local
}

// brokerLimits are the settings of brokers that applications notice, and that no topic's settings carry.
var brokerLimits = []struct {
	key    string
	worse  int // the sign of our value minus the source's; 0: any difference
	effect string
}{
	{offsetsRetentionKey, -1, "Idle groups would lose their offsets"},
	{"transactional.id.expiration.ms", -1, "Idle transactional producers could fail"},
	{"producer.id.expiration.ms", -1, "Late retries could be stored twice"},
	{"transaction.max.timeout.ms", -1, "Transactional producers could be refused"},
	{"group.min.session.timeout.ms", 1, "Consumers could be refused"},
	{"group.max.session.timeout.ms", -1, "Consumers could be refused"},
	{"group.max.size", -1, "Consumers could be refused"},
	{"offset.metadata.max.bytes", -1, "Commits could be refused"},
	{"socket.request.max.bytes", -1, "Large requests could be refused"},
	{"message.max.bytes", -1, "New topics could refuse large records"},
	{"num.partitions", 0, "New topics would differ"},
	{retentionKey, 0, "New topics would differ"},
	{"log.retention.bytes", 0, "New topics would differ"},
	{"log.cleanup.policy", 0, "New topics would differ"},
	{"log.message.timestamp.type", 0, "New topics would differ"},
	{"default.replication.factor", -1, "New topics would differ"},
	{minISRKey, -1, "New topics would differ"},
	{"auto.create.topics.enable", 0, "Applications that name a new topic would notice"},
}

const offsetsRetentionKey, retentionKey = "offsets.retention.minutes", "log.retention.ms"

// CompareBrokers adds the differences between a broker of the source and one of ours. It repeats no sentence.
func (r *Review) CompareBrokers(source map[string]Setting, standby map[string]string) {
	limits := BrokerLimits(source)
	for _, limit := range brokerLimits {
		theirs, ours := limits[limit.key], standby[limit.key]
		there, _ := strconv.ParseInt(theirs, 10, 64)
		here, _ := strconv.ParseInt(ours, 10, 64)
		harmless := strings.EqualFold(theirs, ours) || (limit.worse != 0 && cmp.Compare(here, there) != limit.worse)
		if theirs == "" || ours == "" || harmless {
			continue
		}
		list := &r.Warnings
		if limit.key == offsetsRetentionKey { // no later correction brings those back
			list = &r.Shortfalls
		}
		if text := fmt.Sprintf("%s is %s at the source, and %s on the standby. %s.", limit.key, theirs, ours, limit.effect); !slices.Contains(*list, text) {
			*list = append(*list, text)
		}
	}
}

// BrokerLimits returns those of a broker's settings that CompareBrokers reads.
func BrokerLimits(all map[string]Setting) map[string]string {
	some := map[string]string{}
	for _, limit := range brokerLimits {
		some[limit.key] = all[limit.key].Value
	}
	inMs := func(key string, unit time.Duration) string {
		count, err := strconv.ParseInt(all[key].Value, 10, 64)
		if err != nil {
			return ""
		}
		return strconv.FormatInt(max(count*unit.Milliseconds(), -1), 10)
	}
	some[retentionKey] = cmp.Or(some[retentionKey], inMs("log.retention.minutes", time.Minute), inMs("log.retention.hours", time.Hour))
	return some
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

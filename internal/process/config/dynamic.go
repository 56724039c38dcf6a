package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
)

// Running holds the broker's settings that administrators can change while it runs. They can also
// change the defaults of topics' settings, which reach the logs through LogConfig.
type Running struct {
	UncleanLeaderElection bool
	MaxConnections        int
	MaxConnectionsPerIP   int
	MaxConnectionsPerHost map[string]int // instead of MaxConnectionsPerIP
	MaxConnectionRate     int
	NumReplicaFetchers    int
	ProducerIDExpiration  time.Duration
	VerifyPartitions      bool
	LeaderThrottle        int64 // bytes per second; negative: none
	FollowerThrottle      int64
	Cleaner               Cleaner
	MoveThrottle          int64 // of moves between log directories, like LeaderThrottle
	DiskReserveBytes      int64
	CordonedLogDirs       []string // entries of log.dirs, spelled as there
	Cordoned              bool     // all of them are
	AutoBalance           AutoBalance
	RemoteCopyRate        int64 // these three replace the values in Tiering
	RemoteFetchRate       int64
	RemoteFetchWait       time.Duration
}

// AutoBalance says whether and how the controller moves replicas by itself.
type AutoBalance struct {
	Enabled        bool
	DeadAfter      time.Duration
	BytesPerSecond int64 // 0: no limit
}

// Running returns the settings that are in effect.
func (b BrokerLayers) Running() Running {
	s := &settings{table: brokerKeys, values: b.merged()}
	rate := func(name string) int64 {
		if _, given := s.text(name); !given {
			return -1
		}
		return s.whole(name)
	}
	perHost, _ := parseAddressLimits(s.str("max.connections.per.ip.overrides")) // checked with its bounds
	cordoned, _ := s.cordonedLogDirs()
	_, dirs := s.logDirs()
	copyRate, fetchRate := s.remoteRates()
	return Running{
		UncleanLeaderElection: s.bool("unclean.leader.election.enable"),
		MaxConnections:        s.int("max.connections"),
		MaxConnectionsPerIP:   s.int("max.connections.per.ip"),
		MaxConnectionsPerHost: perHost,
		MaxConnectionRate:     s.int(connectionRate),
		NumReplicaFetchers:    s.int("num.replica.fetchers"),
		ProducerIDExpiration:  s.ms("producer.id.expiration.ms"),
		VerifyPartitions:      s.bool("transaction.partition.verification.enable"),
		LeaderThrottle:        rate("leader.replication.throttled.rate"),
		FollowerThrottle:      rate("follower.replication.throttled.rate"),
		MoveThrottle:          rate("replica.alter.log.dirs.io.max.bytes.per.second"),
		DiskReserveBytes:      s.whole("understudy.disk.reserve.bytes"),
		CordonedLogDirs:       cordoned,
		Cordoned:              len(cordoned) > 0 && len(cordoned) == len(dirs),
		RemoteCopyRate:        copyRate,
		RemoteFetchRate:       fetchRate,
		RemoteFetchWait:       s.ms("remote.fetch.max.wait.ms"),
		AutoBalance: AutoBalance{
			Enabled:        s.bool("understudy.auto.balance.enable"),
			DeadAfter:      s.ms("understudy.auto.balance.dead.broker.ms"),
			BytesPerSecond: s.whole("understudy.auto.balance.bytes.per.second"),
		},
		Cleaner: Cleaner{
			Threads:        s.int("log.cleaner.threads"),
			KeyMapBytes:    s.whole("log.cleaner.dedupe.buffer.size"),
			BytesPerSecond: s.double("log.cleaner.io.max.bytes.per.second"),
			Backoff:        s.ms("log.cleaner.backoff.ms"),
		},
	}
}

const advertisedListeners = "advertised.listeners"

// Advertised returns the advertised listeners that kafka-configs has set for this broker; nil if there are none.
// It returns an error if they do not fit the listeners of server.properties.
func (b BrokerLayers) Advertised() ([]cluster.Endpoint, error) {
	value, given := b.Dynamic[advertisedListeners]
	if !given {
		return nil, nil
	}
	alone := BrokerLayers{Static: b.Static, Dynamic: map[string]string{advertisedListeners: value}}
	parsed, _, err := ParseBroker(alone.merged(), false)
	if err != nil {
		return nil, err
	}
	return parsed.AdvertisedListeners, nil
}

// merged applies the dynamic layers to the static one. It skips dynamic values that are invalid, or
// that no part of the broker applies.
func (b BrokerLayers) merged() map[string]string {
	values := map[string]string{}
	maps.Copy(values, b.Static)
	for i, layer := range []map[string]string{b.DynamicDefault, b.Dynamic} {
		for name, value := range layer {
			if k := brokerKeys.byName[name]; k != nil && k.applied() && k.isValid(value) && (i == 1 || k.dynamic != inOneBroker) {
				values[name] = strings.TrimSpace(value)
			}
		}
	}
	return values
}

func (k *key) applied() bool {
	return k.dynamic == inTopics || k.dynamic == inBroker || k.dynamic == inOneBroker || k.dynamic == automatic
}

// onlyTunes reports whether clients notice nothing if a new value is ignored. Scripts set such keys together with others.
func (k *key) onlyTunes() bool {
	return k.dynamic == fixedHere && (k.support == noEffect || k.name == "num.recovery.threads.per.data.dir")
}

// Ignored returns the names of dynamic settings without effect.
func (b BrokerLayers) Ignored() []string {
	var names []string
	for i, layer := range []map[string]string{b.DynamicDefault, b.Dynamic} {
		for _, name := range sortedKeys(layer) {
			if i == 1 && b.storeKey(name) != nil {
				continue
			}
			if k := brokerKeys.byName[name]; k == nil || !k.applied() && !k.holds(b.merged(), layer[name]) || !k.isValid(layer[name]) {
				names = append(names, name)
			}
		}
	}
	return names
}

// protections are the keys for which Kafka takes a value from kafka-configs, at the latest after a restart, and whose loss
// admits more clients.
var protections = []string{
	"principal.builder.class", "sasl.enabled.mechanisms", "sasl.kerberos.principal.to.local.rules",
	"ssl.cipher.suites", "ssl.client.auth", "ssl.enabled.protocols",
}

// CheckProtections returns an error if Apache's broker has stored such a value, and server.properties has another one.
func (b BrokerLayers) CheckProtections() error {
	s := &settings{table: brokerKeys, values: b.Static}
	for _, name := range sortedKeys(b.Dynamic) {
		if shown, lost := b.loses(name); lost {
			s.problems.add(name, shown, "protects this broker, and was set with kafka-configs, which has no effect here",
				"write it into server.properties, too, or delete it with kafka-configs --zookeeper")
		}
	}
	return s.problems.err()
}

// Protections returns the names of those dynamic settings of a broker that CheckProtections compares with its server.properties.
func Protections(dynamic map[string]string) []string {
	return slices.DeleteFunc(sortedKeys(dynamic), func(name string) bool { return !isProtection(name) })
}

func isProtection(name string) bool {
	_, mechanism, k := listenerKey(name)
	switch {
	case k == nil:
		return isAboutListeners(name) || slices.Contains(protections, name)
	case mechanism != "":
		return k.name == jaasSuffix
	}
	return slices.Contains(protections, k.name)
}

func isAboutListeners(name string) bool {
	return name == "listeners" || name == "listener.security.protocol.map"
}

// loses reports whether the broker is less safe without a dynamic setting, and returns its value for a message.
func (b BrokerLayers) loses(name string) (shown string, lost bool) {
	s, value := &settings{table: brokerKeys, values: b.Static}, strings.TrimSpace(b.Dynamic[name])
	listener, _, k := listenerKey(name)
	switch {
	case !isProtection(name):
		return value, false
	case isAboutListeners(name):
		stored := &settings{table: brokerKeys, values: maps.Clone(b.Static)}
		maps.Copy(stored.values, b.Dynamic)
		open := stored.endpoints("listeners", stored.securityProtocols())
		return value, value != s.str(name) && slices.ContainsFunc(s.endpoints("listeners", s.securityProtocols()), func(own cluster.Endpoint) bool {
			return !slices.ContainsFunc(open, func(e cluster.Endpoint) bool { return e.Listener == own.Listener && e.Protocol == own.Protocol })
		})
	case k == nil:
		return value, value != s.str(name)
	case k.name == jaasSuffix:
		logins := s.decrypt(name, value) // Kafka ignores what it cannot decrypt
		return "[hidden]", len(s.problems) == 0 && !slices.Equal(strings.Fields(logins), strings.Fields(b.Static[name]))
	}
	return value, value != s.ofListener(listener, k.name)
}

// holds reports whether a value is the one in effect.
func (k *key) holds(merged map[string]string, value string) bool {
	if now, given := merged[k.name]; given {
		return now == strings.TrimSpace(value)
	}
	return k.isDefault(strings.TrimSpace(value))
}

// kafkaTextError is an error with Kafka's text, which tools look for.
type kafkaTextError string

func (e kafkaTextError) Error() string { return string(e) }

// CheckDynamic checks next, the new settings of the layer Dynamic, or of DynamicDefault if
// everyBroker is set. It refuses every setting that would not take effect, unless it only tunes. Unchanged settings pass,
// because another program may have written them. Errors that tools know from Kafka have Kafka's
// text.
func (b BrokerLayers) CheckDynamic(next map[string]string, everyBroker bool) error {
	after, current := b, b.Dynamic
	after.Dynamic = next
	if everyBroker {
		after, current = b, b.DynamicDefault
		after.DynamicDefault = next
	}
	before := b.merged()
	var fixed, single []string
	var problems Problems
	for _, name := range sortedKeys(next) {
		value := next[name]
		if old, found := current[name]; found && old == value {
			continue
		}
		k := brokerKeys.byName[name]
		switch {
		case b.storeKey(name) != nil: // the broker checks the files
			if everyBroker {
				single = append(single, name)
			}
		case b.storeKey(strings.ToLower(name)) != nil:
			problems.add(name, "", "has capital letters", "write "+strings.ToLower(name))
		case k == nil || k.dynamic == readOnly:
			fixed = append(fixed, name)
		case (k.dynamic == fixedPerBroker || k.dynamic == inOneBroker) && everyBroker:
			single = append(single, name)
		default:
			if reason, remedy := k.examine(value); reason != "" {
				problems.add(name, k.show(value), reason, remedy)
			} else if !k.applied() && !k.onlyTunes() && !k.holds(before, value) {
				problems.add(name, k.show(value), "cannot be changed while the broker runs"+k.unsupported(), k.instead())
			}
		}
	}
	switch {
	case len(fixed) > 0:
		return kafkaTextError(fmt.Sprintf("Cannot update these configs dynamically: Set(%s)", strings.Join(fixed, ", ")))
	case len(single) > 0:
		return kafkaTextError(fmt.Sprintf("Cannot update these configs at default cluster level, broker id must be specified: Set(%s)", strings.Join(single, ", ")))
	case len(problems) > 0:
		return problems
	}
	values := after.merged()
	if values[cordonedLogDirs] == before[cordonedLogDirs] {
		delete(values, cordonedLogDirs) // it may name a directory that has left log.dirs since
	}
	if _, stored := b.Dynamic[advertisedListeners]; stored && values[advertisedListeners] == before[advertisedListeners] {
		values[advertisedListeners] = b.Static[advertisedListeners] // and this one a listener that has left listeners
	}
	if _, _, err := ParseBroker(values, false); err != nil {
		return err
	}
	return checkThreads(before, values)
}

// unsupported returns why a key has no effect even at the start, or "" if it has one.
func (k *key) unsupported() string {
	if k.support == supported {
		return ""
	}
	return ", nor at its start: it " + k.text
}

func (k *key) instead() string {
	if slices.Contains(storeKeys, k.name) {
		return "set it for one listener, as listener.name.NAME." + k.name
	}
	if k.support == supported {
		return "set it in server.properties and restart the broker"
	}
	return ""
}

// checkThreads applies Kafka's rule for the sizes of thread pools (DynamicThreadPool): one change
// can at most halve or double them. Scripts written for Kafka then get the same answers.
func checkThreads(before, after map[string]string) error {
	old, next := &settings{table: brokerKeys, values: before}, &settings{table: brokerKeys, values: after}
	for _, name := range []string{"background.threads", "log.cleaner.threads", "num.io.threads", "num.network.threads", "num.replica.fetchers"} {
		was, wanted := old.int(name), next.int(name)
		reason := ""
		switch {
		case wanted == was:
		case wanted <= 0:
			reason = "value should be at least 1"
		case wanted < was/2:
			reason = fmt.Sprintf("value should be at least half the current value %d", was)
		case wanted > was*2:
			reason = fmt.Sprintf("value should not be greater than double the current value %d", was)
		}
		if reason != "" {
			return kafkaTextError("Dynamic thread count update validation failed for " + name + "=" + next.str(name) + ", " + reason)
		}
	}
	return nil
}

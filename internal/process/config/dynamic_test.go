package config

import (
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// anotherValue returns a valid value of a key that differs from the default.
func anotherValue(t *testing.T, k *key) string {
	t.Helper()
	double := ""
	if number, err := strconv.ParseInt(k.fallback, 10, 32); err == nil {
		double = strconv.FormatInt(2*number, 10) // one change can at most double a number of threads
	}
	for _, value := range []string{double, "2", "1.5", "0.7", "50000", "true", "false", "gzip", "compact", "LogAppendTime", "required", "10.0.0.1:7", "x"} {
		if k.isValid(value) && !k.isDefault(value) {
			return value
		}
	}
	t.Fatalf("no other value for %s", k.name)
	return ""
}

// TestEveryDynamicKeyTakesEffectOrIsRefused changes each key of the table while the broker runs.
func TestEveryDynamicKeyTakesEffectOrIsRefused(t *testing.T) {
	for i := range brokerKeys.ordered {
		k := &brokerKeys.ordered[i]
		if k.dynamic == readOnly {
			if (BrokerLayers{Static: minimal()}).CheckDynamic(map[string]string{k.name: "x"}, false) == nil {
				t.Errorf("%s: Kafka refuses to change it", k.name)
			}
			continue
		}
		static := minimal()
		if codec, level := strings.CutSuffix(strings.TrimPrefix(k.name, "compression."), ".level"); level {
			static["compression.type"] = codec // the level applies to this codec only
		}
		before := BrokerLayers{Static: static}
		next := map[string]string{k.name: anotherValue(t, k)}
		after := BrokerLayers{Static: static, DynamicDefault: next}
		logsBefore, _ := logConfig(before, nil)
		logsAfter, _ := logConfig(after, nil)
		effect := !reflect.DeepEqual(before.Running(), after.Running()) || !reflect.DeepEqual(logsBefore, logsAfter)
		err := before.CheckDynamic(next, true)
		switch {
		case k.dynamic == automatic, k.onlyTunes():
			if err != nil {
				t.Errorf("%v: refused, though nothing has to be done: %v", next, err)
			}
		case err == nil && !effect:
			t.Errorf("%v: accepted, and ignored", next)
		case err != nil && effect:
			t.Errorf("%v: refused, though it would take effect: %v", next, err)
		}
	}
}

func TestStoreOfListenerInCapitals(t *testing.T) {
	static := minimal()
	static["listeners"], static["ssl.keystore.location"] = "PLAINTEXT://h:1,SSL://h:2", "key.pem"
	err := BrokerLayers{Static: static}.CheckDynamic(map[string]string{"listener.name.SSL.ssl.key.password": "SECRET"}, false)
	if err == nil || !strings.Contains(err.Error(), "write listener.name.ssl.ssl.key.password") || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("got %v, want the key in lower case and no password", err)
	}
}

func TestCheckDynamic(t *testing.T) {
	for _, test := range []struct {
		name, value string
		everyBroker bool
		want        string // the beginning of the error
	}{
		{"log.retention.ms", "5000", true, ""},
		{"log.retention.ms", "soon", true, "configuration: log.retention.ms=soon: not a whole number"},
		{"log.retention.ms", "0", true, "configuration: log.retention.ms=0: must not be 0"},
		{"broker.id", "5", false, "Cannot update these configs dynamically: Set(broker.id)"},
		{"no.such.key", "5", false, "Cannot update these configs dynamically: Set(no.such.key)"},
		{"listeners", "PLAINTEXT://h:1", true, "Cannot update these configs at default cluster level, broker id must be specified: Set(listeners)"},
		{"listeners", "PLAINTEXT://h:1", false, "configuration: listeners=PLAINTEXT://h:1: cannot be changed while the broker runs; set it in server.properties and restart the broker"},
		{"log.cleaner.threads", "2", true, ""},
		{"log.cleaner.io.buffer.size", "1000", true, ""},
		{"log.cleaner.io.buffer.size", "524288", true, ""}, // unchanged
		{"num.io.threads", "16", true, ""},
		{"num.io.threads", "17", true, "Dynamic thread count update validation failed for num.io.threads=17, value should not be greater than double the current value 8"},
		{"num.io.threads", "3", false, "Dynamic thread count update validation failed for num.io.threads=3, value should be at least half the current value 8"},
		{"leader.replication.throttled.rate", "1000000", false, ""},
		{"leader.replication.throttled.rate", "-1", false, "configuration: leader.replication.throttled.rate=-1: must be at least 0"},
	} {
		err := BrokerLayers{Static: minimal()}.CheckDynamic(map[string]string{test.name: test.value}, test.everyBroker)
		got := ""
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s=%s\n got  %s\n want %s", test.name, test.value, got, test.want)
		}
	}
	foreign := map[string]string{"my.plugin": "1", "log.cleaner.io.buffer.size": "4"}
	layers := BrokerLayers{Static: minimal(), Dynamic: foreign}
	next := map[string]string{"my.plugin": "1", "log.cleaner.io.buffer.size": "4", "log.retention.ms": "5"}
	if err := layers.CheckDynamic(next, false); err != nil {
		t.Errorf("what Apache's broker has stored is in the way: %v", err)
	}
	if ignored := layers.Ignored(); !slices.Equal(ignored, []string{"log.cleaner.io.buffer.size", "my.plugin"}) {
		t.Errorf("ignored %v", ignored)
	}
	var problems Problems
	if err := layers.CheckDynamic(map[string]string{"min.insync.replicas": "0", "log.segment.bytes": "1"}, false); !errors.As(err, &problems) || len(problems) != 2 {
		t.Errorf("not all faults at once: %v", err)
	}
}

// TestDynamicLayers checks that a broker's own setting overrides the one for all brokers, which
// overrides the file.
func TestDynamicLayers(t *testing.T) {
	const key = "unclean.leader.election.enable"
	layers := BrokerLayers{Static: minimal(key + "=true")}
	if !layers.Running().UncleanLeaderElection {
		t.Error("the static value does not hold")
	}
	layers.DynamicDefault = map[string]string{key: "false"}
	if layers.Running().UncleanLeaderElection {
		t.Error("turned off for all brokers, and still on")
	}
	layers.Dynamic = map[string]string{key: "TRUE"}
	if !layers.Running().UncleanLeaderElection {
		t.Error("turned on for this broker, and still off")
	}
	layers.Dynamic[key] = "perhaps"
	if layers.Running().UncleanLeaderElection {
		t.Error("an invalid value counts")
	}
}

package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// kafka-configs --zookeeper stores the dynamic settings of a broker that does not run. No broker checks them, and the
// tool does not know the server.properties. So these are the rules of Apache's tool, which are laxer than CheckDynamic:
// the settings may be meant for Apache's broker.

const encoderPrefix = "password.encoder."

// ForStoppedBroker checks new settings of one broker, or the defaults of all, and returns them as they are stored.
// The keys password.encoder.* among them are not stored: they say how to encrypt the passwords.
func ForStoppedBroker(added map[string]string, everyBroker bool) (map[string]string, error) {
	stored := map[string]string{}
	var problems Problems
	for _, name := range sortedKeys(added) {
		if strings.HasPrefix(name, encoderPrefix) {
			continue
		}
		value, shown := added[name], added[name]
		if isSecret(name) {
			shown = "[hidden]"
		}
		if reason, remedy := examineStored(name, value, everyBroker); reason != "" {
			problems.add(name, shown, reason, remedy)
			continue
		}
		stored[name] = value
		if !isStoredPassword(name) {
			continue
		}
		encrypted, err := encryptAsAsked(value, added)
		if err != nil {
			problems.add(name, shown, "cannot be encrypted: "+err.Error(), "")
		}
		stored[name] = encrypted
	}
	return stored, problems.err()
}

// sharedListenerKeys are the keys of a listener that can have a default for all brokers.
var sharedListenerKeys = []string{"max.connections", connectionRate, "num.network.threads"}

// authorizerKeys are a plugin's keys to Kafka, whose broker takes such keys from the ensemble at its start.
var authorizerKeys = []string{"allow.everyone.if.no.acl.found", "super.users"}

// examineStored returns why a setting cannot be stored, and the remedy. Unknown keys pass: they may be a plugin's.
func examineStored(name, value string, everyBroker bool) (reason, remedy string) {
	base, ofListener := withoutListener(name)
	k := brokerKeys.byName[base]
	isDynamic := k != nil && k.dynamic != readOnly
	ofOneBroker := k != nil && (k.dynamic == fixedPerBroker || k.dynamic == inOneBroker)
	if ofListener {
		ofOneBroker = !slices.Contains(sharedListenerKeys, base)
	}
	switch {
	case slices.Contains(authorizerKeys, name):
	case k != nil && !isDynamic && !ofListener:
		return "is no dynamic setting", "set it in server.properties"
	case slices.Contains(storeKeys, name):
		return "can be set only for one listener", "write listener.name.NAME." + name
	case everyBroker && ofOneBroker:
		return "has no default for all brokers", "give the id of a broker"
	case isDynamic:
		return k.examine(value)
	}
	return "", ""
}

// withoutListener removes listener.name.NAME. from the name of a key, and reports whether it was there.
func withoutListener(name string) (base string, found bool) {
	rest, prefixed := strings.CutPrefix(name, "listener.name.")
	_, base, found = strings.Cut(rest, ".")
	if !prefixed || !found {
		return name, false
	}
	return base, true
}

// isStoredPassword reports whether Kafka's broker expects a dynamic setting to be encrypted.
func isStoredPassword(name string) bool {
	return slices.ContainsFunc(brokerKeys.ordered, func(k key) bool {
		return k.typ == Password && k.dynamic != readOnly && strings.HasSuffix(name, k.name)
	})
}

// isSecret reports whether messages must not show the value of a broker's setting. That of an unknown key can be a
// plugin's password.
func isSecret(name string) bool {
	base, _ := withoutListener(name)
	k := brokerKeys.byName[base]
	return k == nil || k.typ == Password
}

// encryptAsAsked takes the keys password.encoder.* from given. Like Apache's tool, it ignores that of the key factory.
func encryptAsAsked(password string, given map[string]string) (string, error) {
	if given[secretKey] == "" {
		return "", fmt.Errorf("%s is missing; add the broker's to the same command, which does not store it", secretKey)
	}
	number := func(name string, fallback int) int {
		text, found := given[encoderPrefix+name]
		if !found {
			return fallback
		}
		value, _ := strconv.Atoi(text) // encrypt refuses 0
		return value
	}
	e := usualEncoding
	e.keyBits, e.iterations = number("key.length", e.keyBits), number("iterations", e.iterations)
	if cipher, found := given[encoderPrefix+"cipher.algorithm"]; found {
		e.cipher = cipher
	}
	return e.encrypt(password, given[secretKey])
}

// NotApplied returns the names of those dynamic settings that only Apache's broker applies, unless they only tune.
func NotApplied(dynamic map[string]string) []string {
	return slices.DeleteFunc(sortedKeys(dynamic), func(name string) bool {
		base, ofListener := withoutListener(name)
		if ofListener {
			return slices.Contains(storeKeys, base)
		}
		k := brokerKeys.byName[name]
		return k != nil && (k.applied() || k.onlyTunes())
	})
}

package config

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

var update = flag.Bool("update", false, "write the configuration reference instead of checking it")

// TestReference checks that the pages docs/configuration-*.md say what the key tables say.
func TestReference(t *testing.T) {
	for name, page := range map[string]string{
		"configuration-broker.md":      brokerPage(),
		"configuration-topic.md":       topicPage(),
		"configuration-coordinator.md": zooPage(),
	} {
		path := filepath.Join("..", "..", "..", "docs", name)
		if *update {
			must.NoError(t, os.WriteFile(path, []byte(page), 0o644))
			continue
		}
		written, err := os.ReadFile(path)
		must.NoError(t, err)
		if strings.ReplaceAll(string(written), "\r\n", "\n") != page {
			t.Errorf("docs/%s does not match the key tables; run: go generate ./internal/process/config", name)
		}
	}
}

//go:generate go test -run TestReference -update .

const generated = "<!-- Generated from internal/process/config: go generate ./internal/process/config -->\n\n"

func brokerPage() string {
	var page strings.Builder
	page.WriteString(`# Broker configuration

` + generated + `    understudy broker --config server.properties --override log.retention.hours=24

The keys are those of Apache Kafka 3.9 in ZooKeeper mode, with the same defaults. There are two
exceptions: the consumer protocol of groups is on, as in Kafka 4, and keys that begin with
` + "`understudy.`" + ` are our own. An override wins over the file. A key that neither program knows is
logged as a warning; with ` + "`--strict`" + ` it stops the start. The keys of
[topics](configuration-topic.md) have a page of their own.

## Honoured

*Change* says whether a value needs a restart or can be changed while the broker runs, with
` + "`kafka-configs`" + `, for one broker or for all.

| key | default | values | change | meaning |
| --- | --- | --- | --- | --- |
`)
	for _, k := range brokerKeys.ordered {
		if k.support == supported {
			row(&page, k.code(), k.defaultValue(), k.values(), k.change(), k.text)
		}
	}
	row(&page, "`listener.name.NAME.KEY`", "KEY", "as for KEY", "running for key and trust stores, else restart", "KEY for one listener, whose name is in lower case. KEY is any honoured key with `ssl.`, `sasl.oauthbearer.` or "+
		"`sasl.kerberos.` in front, `sasl.enabled.mechanisms` or `max.connection.creation.rate`.")
	row(&page, "`listener.name.NAME.MECHANISM.sasl.jaas.config`", "", "text", "restart", "The [logins](security.md#passwords) by a mechanism.")
	row(&page, "`listener.name.NAME.MECHANISM.connections.max.reauth.ms`", "connections.max.reauth.ms", "a whole number", "restart", "The same for one mechanism of a listener.")
	page.WriteString(`
## Tiered storage

These are the keys of Aiven's plugin and of Apache's classes. A change needs a restart. Their other
keys, such as those for caches and clients, are accepted without effect.

| key | default | values | meaning |
| --- | --- | --- | --- |
`)
	for _, p := range []plugin{aivenKeys, apacheKeys, metadataKeys} {
		for _, k := range p.keys.ordered {
			k.name = pluginPrefix(nil, p.prefixKey) + k.name
			row(&page, k.code(), k.defaultValue(), k.values(), k.text)
		}
	}
	page.WriteString(`
## Accepted without effect

The broker starts and logs a warning with this text.

| key | the key in Kafka, and what happens here |
| --- | --- |
`)
	without(&page, brokerKeys.ordered, noEffect)
	row(&page, "`listener.name.`… with any other key that protects nothing", "tunes a single listener")
	page.WriteString(`
## Refused

These keys protect something in Kafka, and understudy does not enforce them yet. A broker whose
configuration sets one to anything but its default does not start.

| key | the key in Kafka |
| --- | --- |
`)
	without(&page, brokerKeys.ordered, security)
	row(&page, "`listener.name.`… with one of these, or with another key of TLS or SASL that is not honoured",
		"encrypts or authenticates the connections of a listener")
	return page.String()
}

func topicPage() string {
	var page strings.Builder
	page.WriteString(`# Topic configuration

` + generated + `    understudy tool kafka-configs --bootstrap-server HOST:PORT --alter --topic orders --add-config retention.ms=3600000

The keys are those of Apache Kafka 3.9. A topic that does not set a key uses the value of the
[broker's key](configuration-broker.md) in the last column, and follows its changes.

## Honoured

| key | default | values | meaning | broker's key |
| --- | --- | --- | --- | --- |
`)
	for _, k := range topicKeys {
		if k.support == supported {
			names := make([]string, len(k.synonyms))
			for i, synonym := range k.synonyms {
				names[i] = "`" + synonym.name + "`"
			}
			row(&page, k.code(), k.defaultValue(), k.values(), k.text, strings.Join(names, ", "))
		}
	}
	page.WriteString(`
## Accepted without effect

The value is stored and shown by ` + "`kafka-configs --describe`" + `.

| key | the key in Kafka, and what happens here |
| --- | --- |
`)
	for _, k := range topicKeys {
		if k.support == noEffect {
			row(&page, k.code(), k.text)
		}
	}
	return page.String()
}

func zooPage() string {
	var page strings.Builder
	page.WriteString(`# Coordinator configuration

` + generated + `    understudy coordinator --config zoo.cfg --override tickTime=2000

The keys are those of Apache ZooKeeper 3.9, with the same defaults, and ` + "`server.N`" + `:

    server.1=host:2888:3888;2181

A member uses the first port for all its traffic with the others. It accepts and ignores the second.
[Groups and weights](operations.md#coordinators-in-several-data-centres) say whose votes count.
The client port at the end can replace ` + "`clientPort`" + `. Keys that ZooKeeper reads as JVM properties can
be given here, with or without ` + "`zookeeper.`" + ` in front. An override wins over the file, also
` + "`--override myid=N`" + ` over the file ` + "`myid`" + ` in ` + "`dataDir`" + `. A key that neither program knows is logged as
a warning; with ` + "`--strict`" + ` it stops the start.

## Honoured

| key | default | values | meaning |
| --- | --- | --- | --- |
`)
	for _, k := range zooKeys.ordered {
		if k.support == supported {
			row(&page, k.code(), k.defaultValue(), k.values(), k.text)
		}
	}
	page.WriteString(`
## Accepted without effect

The coordinator starts and logs a warning with this text.

| key | the key in ZooKeeper, and what happens here |
| --- | --- |
`)
	without(&page, zooKeys.ordered, noEffect)
	families(&page, noEffect)
	page.WriteString(`
## Refused

These keys protect something in ZooKeeper, and understudy does not enforce them yet. A coordinator
whose configuration sets one to anything but its default does not start.

| key | the key in ZooKeeper |
| --- | --- |
`)
	without(&page, zooKeys.ordered, security)
	families(&page, security)
	return page.String()
}

func row(page *strings.Builder, cells ...string) {
	for i, cell := range cells {
		cells[i] = strings.ReplaceAll(cell, "|", `\|`)
	}
	fmt.Fprintf(page, "| %s |\n", strings.Join(cells, " | "))
}

// without lists the keys with a kind of support that differs from Apache's server.
func without(page *strings.Builder, keys []key, kind support) {
	for _, k := range keys {
		if k.support == kind {
			row(page, k.code(), k.text)
		}
	}
}

func families(page *strings.Builder, kind support) {
	for _, family := range memberPrefixes {
		if family.support == kind {
			row(page, "`"+family.prefix+"`…", family.text)
		}
	}
}

func (k *key) code() string { return "`" + k.name + "`" }

func (k *key) defaultValue() string {
	if k.fallback == unset || k.fallback == "" {
		return ""
	}
	return strings.ReplaceAll(k.fallback, ",", ", ")
}

// values describes the values that a key accepts.
func (k *key) values() string {
	if k.check != nil {
		return strings.TrimPrefix(strings.TrimPrefix(k.check.hint, "give "), "a value ")
	}
	switch k.typ {
	case Bool:
		return "true or false"
	case Int, Short, Long:
		return "a whole number"
	case Double:
		return "a number"
	case List:
		return "a list"
	default:
		return "text"
	}
}

func (k *key) change() string {
	if k.applied() {
		return "running"
	}
	if slices.Contains(storeKeys, k.name) {
		return "[running, for a listener](security.md#renew-a-certificate)"
	}
	return "restart"
}

package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore"
)

const (
	tieredBroker = `zookeeper.connect=localhost remote.log.storage.system.enable=true remote.log.storage.manager.class.path=/opt/*
		remote.log.metadata.manager.listener.name=PLAINTEXT rlmm.config.remote.log.metadata.common.client.ssl.keystore.password=hush `
	brokerWithS3 = tieredBroker + `remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager
		rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage rsm.config.storage.s3.bucket.name=b
		rsm.config.storage.s3.region=r rsm.config.storage.s3.endpoint.url=http://127.0.0.1:9 rsm.config.fetch.chunk.cache.size=9
		rsm.config.storage.aws.access.key.id=hush1 rsm.config.storage.aws.secret.access.key=hush2 `
)

func pairsOf(text string) map[string]string {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return values
}

func TestKeysOfAivensPlugin(t *testing.T) {
	b, warnings, err := ParseBroker(pairsOf(brokerWithS3+`rsm.config.storage.s3.path.style.access.enabled=true rsm.config.key.prefix=p/
		rsm.config.chunk.size=100 rsm.config.compression.enabled=true rsm.config.custom.metadata.fields.include=REMOTE_SIZE
		rsm.config.encryption.enabled=true rsm.config.encryption.key.pair.id=k rsm.config.encryption.key.pairs=k
		rsm.config.encryption.key.pairs.k.public.key.file=/public rsm.config.encryption.key.pairs.k.private.key.file=/private
		rsm.config.upload.rate.limit.bytes.per.second=2000000 rlmm.config.remote.log.metadata.topic.replication.factor=2`), true)
	must.NoError(t, err)
	want := Tiering{
		Enabled: true, DeleteDelay: 24 * time.Hour, Interval: 30 * time.Second, FetchWait: 500 * time.Millisecond, CopyRate: 2000000, Memory: 256 << 20,
		MetadataPartitions: 50, MetadataReplicas: 2, MetadataRetention: -1,
		Archive: Archive{
			Prefix: "p/", ChunkBytes: 100, Compress: true, CustomFields: []string{"REMOTE_SIZE"}, EncryptWith: "k", KeyPairs: map[string]keyPair{"k": {"/public", "/private"}},
			S3: objectstore.S3Config{
				Bucket: "b", Region: "r", Endpoint: "http://127.0.0.1:9", PathStyle: new(true), PartBytes: 8 << 20, Keys: objectstore.Keys{ID: "hush1", Secret: "hush2"},
			},
		},
	}
	if !reflect.DeepEqual(b.Tiering, want) {
		t.Errorf("got  %+v\nwant %+v", b.Tiering, want)
	}
	layers := BrokerLayers{Static: b.Values}
	if shown, _ := json.Marshal([]any{warnings, DescribeBroker(layers), fmt.Sprint(b.Tiering)}); strings.Contains(string(shown), "hush") {
		t.Errorf("a secret is shown: %s", shown)
	}
	changes := pairsOf("remote.log.manager.copy.max.bytes.per.second=1 remote.log.manager.fetch.max.bytes.per.second=2 remote.fetch.max.wait.ms=3")
	must.NoError(t, layers.CheckDynamic(changes, true))
	layers.DynamicDefault = changes
	if r := layers.Running(); r.RemoteCopyRate != 1 || r.RemoteFetchRate != 2 || r.RemoteFetchWait != 3*time.Millisecond {
		t.Errorf("%+v", r)
	}
}

func TestKeysOfApachesPluginWithAnotherPrefix(t *testing.T) {
	b, _, err := ParseBroker(pairsOf(tieredBroker+`remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
		remote.log.storage.manager.impl.prefix=remote.log.storage.local. remote.log.storage.local.dir=/tier`), true)
	if a := b.Tiering.Archive; err != nil || !a.ApacheLayout || a.Directory != "/tier" {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestTieredStorageThatCannotWorkStopsTheStart(t *testing.T) {
	for line, want := range map[string]string{
		"remote.log.storage.manager.class.name=my.Plugin":                                         "=my.Plugin: is a Java class",
		"remote.log.storage.manager.class.name=" + apachePlugin:                                   "rsm.config.dir: is not set",
		"remote.log.metadata.manager.class.name=my.Manager":                                       "=my.Manager: is a Java class",
		"rsm.config.storage.backend.class=gcs.GcsStorage rsm.config.storage.gcs.credentials=hush": "GcsStorage: is a Java class",
		"rsm.config.segment.format=iceberg":                                                       "rsm.config.segment.format=iceberg",
		"rsm.config.storage.aws.credentials.provider.class=my.Vault":                              "my.Vault",
		"rsm.config.storage.aws.secret.access.key=":                                               "both keys or neither",
		"rsm.config.storage.s3.endpoint.url=http://me:hush@127.0.0.1":                             "without user",
		"rsm.config.encryption.enabled=true":                                                      "encryption.key.pair.id",
		"rsm.config.encryption.enable=true":                                                       "did you mean encryption.enabled?",
		"rlmm.config.remote.log.metadata.topic.num.partitions=0":                                  "must be at least 1",
		"log.local.retention.ms=-1":                                                               "log.local.retention.ms=-1: exceeds",
	} {
		values := pairsOf(brokerWithS3 + line)
		if _, warnings, err := ParseBroker(values, false); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(warnings, err), "hush") {
			t.Errorf("%s: %v, %v", line, err, warnings)
		}
		delete(values, tieringKey)
		if _, _, err := ParseBroker(values, true); err != nil {
			t.Errorf("%s, without tiered storage: %v", line, err)
		}
	}
}

func TestRulesForTieredTopics(t *testing.T) {
	const on = "remote.storage.enable=true "
	broker := BrokerLayers{Static: pairsOf(brokerWithS3 + "log.retention.ms=9 log.local.retention.bytes=6")}
	for line, want := range map[string]string{ // as Kafka 3.9.2 answers
		on + "local.retention.ms=9":                  "",
		on + "local.retention.ms=-1 retention.ms=-1": "",
		"local.retention.ms=10":                      "",
		on + "local.retention.ms=-1":                 "Invalid value -1 for configuration local.retention.ms: Value must not be -1 as retention.ms value is set as 9.",
		on + "retention.bytes=5":                     "Invalid value 6 for configuration local.retention.bytes: Value must not be more than retention.bytes property value: 5",
		on + "cleanup.policy=delete,compact":         "Remote log storage is unsupported for the compacted topics",
		"remote.log.copy.disable=true":               "It is invalid to set `remote.log.delete.on.disable` or `remote.log.copy.disable` under Zookeeper's mode.",
	} {
		if err := broker.CheckTopic(pairsOf(line)); (err != nil || want != "") && fmt.Sprint(err) != want {
			t.Errorf("%s: %v", line, err)
		}
	}
	if err := (BrokerLayers{}).CheckTopic(pairsOf(on)); !strings.Contains(fmt.Sprint(err), "disabled in the broker") {
		t.Error(err)
	}
	if c, _ := logConfig(broker, pairsOf(on+"flush.ms=junk")); !c.Tiered || c.LocalRetentionMs != 9 || c.LocalRetentionBytes != 6 {
		t.Errorf("%+v", c)
	}
}

func TestTheKeyWithoutAPluginOnlyWarns(t *testing.T) {
	b, warnings, err := ParseBroker(pairsOf("zookeeper.connect=localhost "+tieringKey+"=true"), false)
	if err != nil || b.Tiering.Enabled || !strings.Contains(fmt.Sprint(warnings), pluginKey) {
		t.Errorf("%v, %v", warnings, err)
	}
}

func TestConfluentsTieredStorageStopsTheStart(t *testing.T) {
	for line, stops := range map[string]bool{"confluent.tier.feature=true": true, "confluent.tier.enable=TRUE": true, "confluent.tier.enable=false": false} {
		if _, _, err := ParseBroker(minimal(line), false); (err != nil) != stops {
			t.Errorf("%s: %v", line, err)
		}
	}
}

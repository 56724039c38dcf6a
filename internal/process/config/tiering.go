package config

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/platform/objectstore"
)

// Tiering has the fields of tiering.Config, which explains them.
type Tiering = struct {
	Enabled                              bool
	Archive                              Archive
	Interval, FetchWait, DeleteDelay     time.Duration
	CopyRate, FetchRate, Memory          int64
	MetadataPartitions, MetadataReplicas int
	MetadataRetention                    int64
}

// Archive has the fields of archive.Config.
type Archive = struct {
	Directory                string
	S3                       objectstore.S3Config
	ApacheLayout             bool
	Prefix                   string
	ChunkBytes               int
	Compress, SkipCompressed bool
	EncryptWith              string
	KeyPairs                 map[string]keyPair
	CustomFields             []string
}

type keyPair = struct{ PublicFile, PrivateFile string }

const (
	tieringKey = "remote.log.storage.system.enable"
	pluginKey  = "remote.log.storage.manager.class.name"
)

// hasTier reports whether a broker's file turns tiered storage on. The first key alone must not stop a start.
func hasTier(values map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(values[tieringKey]), "true") && strings.TrimSpace(values[pluginKey]) != ""
}

// TierRoot is the key of the directory that TierInto names.
const TierRoot = "rsm.config.storage.root"

// TierInto returns the settings of a broker that tiers into a directory, soon enough to watch it.
func TierInto(dir string) map[string]string {
	return map[string]string{
		tieringKey:                            "true",
		pluginKey:                             aivenPlugin,
		"rsm.config.storage.backend.class":    aivenDirectory,
		TierRoot:                              untrimmable(dir),
		"remote.log.manager.task.interval.ms": "1000",
		"log.retention.check.interval.ms":     "1000",
		"log.initial.task.delay.ms":           "1000",
		"understudy.remote.delete.delay.ms":   "0",
	}
}

// pluginPrefix returns the prefix of a plugin's keys. The values need not have been checked.
func pluginPrefix(values map[string]string, prefixKey string) string {
	return cmp.Or(strings.TrimSpace(values[prefixKey]), brokerKeys.byName[prefixKey].fallback)
}

// isPluginKey reports whether a key belongs to a plugin of tiered storage.
func isPluginKey(values map[string]string, name string) bool {
	return strings.HasPrefix(name, pluginPrefix(values, storagePrefixKey)) || strings.HasPrefix(name, pluginPrefix(values, metadataPrefixKey))
}

func (s *settings) tiering(b *Broker, strict bool) {
	t := &b.Tiering
	t.Enabled, t.Memory = hasTier(s.values), s.whole("understudy.remote.read.memory.bytes")
	t.Interval, t.FetchWait = s.ms("remote.log.manager.task.interval.ms"), s.ms("remote.fetch.max.wait.ms")
	t.DeleteDelay = s.ms("understudy.remote.delete.delay.ms")
	t.CopyRate, t.FetchRate = s.remoteRates()
	s.readPlugin(metadataKeys, strict, func(own *settings) {
		const topic = "remote.log.metadata.topic."
		t.MetadataPartitions, t.MetadataReplicas = own.int(topic+"num.partitions"), own.int(topic+"replication.factor")
		t.MetadataRetention = own.whole(topic + "retention.ms")
	})
	if !t.Enabled {
		if s.bool(tieringKey) {
			s.warn(tieringKey, "true", "no effect without "+pluginKey)
		}
		return
	}
	s.builtIn("remote.log.metadata.manager.class.name", metadataInTopic)
	switch s.builtIn(pluginKey, aivenPlugin, apachePlugin) {
	case aivenPlugin:
		s.readPlugin(aivenKeys, strict, func(own *settings) { t.Archive = own.aivenArchive() })
	case apachePlugin:
		s.readPlugin(apacheKeys, strict, func(own *settings) {
			t.Archive = Archive{ApacheLayout: true, Directory: own.needed("dir", sharedDirectory)}
		})
	}
	if name, err := checkLocalRetention(Effective(BrokerLayers{Static: s.values}, nil)); err != nil {
		s.require(false, "log."+name, "exceeds the total retention", "lower it, or give -2")
	}
}

const sharedDirectory = "a directory that all brokers share"

// remoteRates returns the bytes per second of uploads and of remote reads, or 0 for no limit.
func (s *settings) remoteRates() (copyRate, fetchRate int64) {
	rate := func(name string) int64 {
		if s.whole(name) == math.MaxInt64 {
			return 0
		}
		return s.whole(name)
	}
	copyRate = rate("remote.log.manager.copy.max.bytes.per.second")
	if limit, _ := strconv.ParseInt(s.values[pluginPrefix(s.values, storagePrefixKey)+uploadRate], 10, 64); limit > 0 {
		copyRate = min(cmp.Or(copyRate, limit), limit)
	}
	return copyRate, rate("remote.log.manager.fetch.max.bytes.per.second")
}

// readPlugin checks the keys of a plugin, and gives them to read without their prefix. As in Kafka, they
// cannot be wrong while tiered storage is off.
func (s *settings) readPlugin(p plugin, strict bool, read func(own *settings)) {
	prefix := pluginPrefix(s.values, p.prefixKey)
	own := &settings{table: p.keys, values: map[string]string{}, misspelt: map[string]Problem{}}
	for _, full := range sortedKeys(s.values) {
		name, found := strings.CutPrefix(full, prefix)
		switch k := p.keys.byName[name]; {
		case !found || IsBrokerKey(full):
		case k != nil:
			own.take(k, s.values[full], "the plugin")
		case strings.HasPrefix(name, keyPairs+"."):
			own.values[name] = s.values[full]
		case slices.ContainsFunc(p.tuning, func(family string) bool { return strings.HasPrefix(name, family) }):
			own.warn(name, "", "no effect here: it tunes a Java plugin, and tiered storage is built in")
		default:
			own.unknown(name, s.values[full], strict)
		}
	}
	if read(own); !hasTier(s.values) {
		return
	}
	for _, problem := range own.problems {
		s.problems.add(prefix+problem.Key, problem.Value, problem.Reason, problem.Remedy)
	}
	for _, warning := range own.warnings {
		warning.Key = prefix + warning.Key
		s.warnings = append(s.warnings, warning)
	}
}

// needed returns a value without a default.
func (s *settings) needed(name, what string) string {
	if s.values[name] == "" {
		s.problems.add(name, "", "is not set, and tiered storage needs it", "give "+what)
	}
	return s.values[name]
}

// builtIn returns the class that a key names, which must be one of the given ones.
func (s *settings) builtIn(name string, classes ...string) string {
	if s.str(name) == "" {
		return s.needed(name, alternatives(classes))
	}
	s.require(slices.Contains(classes, s.str(name)), name, "is a Java class for tiered storage whose data understudy cannot read",
		"run Apache's broker, or, if nothing is tiered yet, give "+alternatives(classes))
	return s.str(name)
}

func (s *settings) aivenArchive() Archive {
	a := Archive{
		Prefix: s.str("key.prefix"), ChunkBytes: s.int("chunk.size"), CustomFields: s.list("custom.metadata.fields.include"),
		Compress: s.bool("compression.enabled"), SkipCompressed: s.bool("compression.heuristic.enabled"),
	}
	switch s.builtIn("storage.backend.class", aivenS3, aivenDirectory) {
	case aivenS3:
		a.S3 = s.bucket()
	case aivenDirectory:
		a.Directory = s.needed("storage.root", sharedDirectory)
		s.require(filepath.IsLocal(a.Prefix+"topic"), "key.prefix", "leads out of storage.root", "give a relative path")
	}
	if s.bool("encryption.enabled") {
		a.EncryptWith, a.KeyPairs = s.str("encryption.key.pair.id"), map[string]keyPair{}
		s.require(slices.Contains(s.list(keyPairs), a.EncryptWith), "encryption.key.pair.id", "is not in "+keyPairs, "name one of these")
		s.require(!strings.Contains(a.EncryptWith, ":"), "encryption.key.pair.id", "has a colon, which would make segments unreadable", "rename the pair")
		for _, id := range s.list(keyPairs) {
			pair := keyPairs + "." + id
			a.KeyPairs[id] = keyPair{s.needed(pair+".public.key.file", "a PEM file"), s.needed(pair+".private.key.file", "a PEM file")}
		}
	}
	return a
}

func (s *settings) bucket() objectstore.S3Config {
	const s3, aws = "storage.s3.", "storage.aws."
	c := objectstore.S3Config{
		Bucket:         s.needed(s3+"bucket.name", "the name of a bucket"),
		Region:         s.needed(s3+"region", "the region of the bucket, such as us-east-1"),
		Endpoint:       s.str(s3 + "endpoint.url"),
		StorageClass:   s.str(s3 + "storage.class"),
		PartBytes:      s.whole(s3 + "multipart.upload.part.size"),
		AnyCertificate: !s.bool(aws + "certificate.check.enabled"),
		KeysFile:       s.str(aws + "credentials.file"),
		Provider:       amazonProviders[s.str(aws+"credentials.provider.class")],
	}
	if _, given := s.text(s3 + "path.style.access.enabled"); given {
		c.PathStyle = new(s.bool(s3 + "path.style.access.enabled"))
	}
	_, hasID := s.values[aws+"access.key.id"]
	if _, hasSecret := s.values[aws+"secret.access.key"]; hasID || hasSecret {
		c.Keys = objectstore.Keys{
			ID:     objectstore.Secret(s.needed(aws+"access.key.id", "both keys or neither")),
			Secret: objectstore.Secret(s.needed(aws+"secret.access.key", "both keys or neither")),
			Token:  objectstore.Secret(s.str(aws + "session.token")),
		}
	}
	return c
}

// CheckTopic checks the settings that an administrator gives a topic. It adds the rules of tiered storage to
// ValidateTopic, with Kafka's texts (LogConfig.validate). Stored settings need not keep these rules: to skip
// remote.storage.enable would hide records.
func (b BrokerLayers) CheckTopic(topic map[string]string) error {
	return b.CheckTopicChange(nil, topic)
}

// CheckTopicChange is like CheckTopic, but passes over a rule that the stored settings break already in the same way.
// Earlier versions have accepted such settings, and they must not block every other change.
func (b BrokerLayers) CheckTopicChange(stored, next map[string]string) error {
	values, err := TopicValues(b, next)
	if err != nil {
		return err
	}
	before := b.brokenTierRules(Effective(b, stored))
	for _, broken := range b.brokenTierRules(values) {
		if stored == nil || !slices.Contains(before, broken) {
			return kafkaTextError(broken)
		}
	}
	return nil
}

// brokenTierRules returns a text for each rule that the values of a topic break.
func (b BrokerLayers) brokenTierRules(values map[string]string) (broken []string) {
	is := func(name string) bool { return strings.EqualFold(values[name], "true") }
	if is("remote.log.copy.disable") || is("remote.log.delete.on.disable") {
		broken = append(broken, "It is invalid to set `remote.log.delete.on.disable` or `remote.log.copy.disable` under Zookeeper's mode.")
	}
	if !is("remote.storage.enable") {
		return broken
	}
	if !hasTier(b.Static) {
		broken = append(broken, "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	if slices.Contains(list(values["cleanup.policy"]), "compact") {
		broken = append(broken, "Remote log storage is unsupported for the compacted topics")
	}
	if _, err := checkLocalRetention(values); err != nil {
		broken = append(broken, err.Error())
	}
	return broken
}

// checkLocalRetention returns the topic key that keeps more on the broker's disks than in both tiers.
func checkLocalRetention(effective map[string]string) (name string, err error) {
	for _, totalName := range []string{"retention.bytes", "retention.ms"} {
		name = "local." + totalName
		total, _ := strconv.ParseInt(effective[totalName], 10, 64)
		local, _ := strconv.ParseInt(effective[name], 10, 64)
		const invalid = "Invalid value %d for configuration %s: Value must not be "
		switch {
		case total < 0:
		case local == -1:
			return name, kafkaTextError(fmt.Sprintf(invalid+"-1 as %s value is set as %d.", local, name, totalName, total))
		case local > total:
			return name, kafkaTextError(fmt.Sprintf(invalid+"more than %s property value: %d", local, name, totalName, total))
		}
	}
	return "", nil
}

// ForeignTieringKey turns on the tiered storage of Confluent Server, for a topic or as the default.
const ForeignTieringKey = "confluent.tier.enable"

// ForeignTieringRemedy is the advice for a cluster with that.
const ForeignTieringRemedy = "copy the topics to a new cluster; remove the setting only if the disks have all records that you need"

// IsForeignTiering reports whether a setting lets Confluent Server keep records outside its disks.
func IsForeignTiering(name, value string) bool {
	return (name == ForeignTieringKey || name == "confluent.tier.feature") && strings.EqualFold(value, "true")
}

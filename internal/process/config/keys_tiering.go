package config

import (
	"maps"
	"slices"

	"understudy/internal/platform/objectstore"
)

// The Java classes whose work is built in.
const (
	aivenPlugin     = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
	aivenS3         = "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"
	aivenDirectory  = "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage"
	apachePlugin    = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage"
	metadataInTopic = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"

	amazonPackage = "software.amazon.awssdk.auth.credentials."
)

var amazonProviders = map[string]objectstore.Provider{
	amazonPackage + "AnonymousCredentialsProvider":            objectstore.Anonymous,
	amazonPackage + "ContainerCredentialsProvider":            objectstore.Role,
	amazonPackage + "DefaultCredentialsProvider":              objectstore.AnyProvider,
	amazonPackage + "EnvironmentVariableCredentialsProvider":  objectstore.Environment,
	amazonPackage + "InstanceProfileCredentialsProvider":      objectstore.Role,
	amazonPackage + "ProfileCredentialsProvider":              objectstore.Profile,
	amazonPackage + "WebIdentityTokenFileCredentialsProvider": objectstore.Role,
}

var (
	anAmazonProvider = &bounds{allowed: slices.Collect(maps.Keys(amazonProviders)), hint: "give Amazon's class for variables, profiles, roles or no keys"}
	anEndpoint       = &bounds{hint: "give a URL without user or path", custom: func(text string) string {
		if _, err := objectstore.ParseEndpoint(text); err != nil {
			return err.Error()
		}
		return ""
	}}
)

// plugin has the keys of a plugin of tiered storage, without their prefix.
type plugin struct {
	prefixKey string   // the broker's key that has the prefix
	tuning    []string // the beginnings of its keys without effect
	keys      table
}

const (
	storagePrefixKey  = "remote.log.storage.manager.impl.prefix"
	metadataPrefixKey = "remote.log.metadata.manager.impl.prefix"
	keyPairs          = "encryption.key.pairs"
	uploadRate        = "upload.rate.limit.bytes.per.second"
)

var aivenKeys = plugin{storagePrefixKey, []string{
	"chunk.cache.", "fetch.", "iceberg.", "key.prefix.mask", "metrics.", "segment.manifest.cache.", "storage.aws.checksum.", "storage.overwrite.",
	"storage.s3.api.call.", "storage.s3.legacy.", "structure.",
}, index([]key{
	{name: "chunk.size", typ: Int, fallback: "4194304", check: between(1, 1<<30-1), text: "The bytes that are compressed or encrypted together."},
	{name: "compression.enabled", typ: Bool, fallback: "false", text: "Whether segments are compressed with zstd."},
	{name: "compression.heuristic.enabled", typ: Bool, fallback: "false", text: "Whether a segment is left as it is if its first batch is compressed."},
	{name: "custom.metadata.fields.include", typ: List, check: oneOf("REMOTE_SIZE", "OBJECT_PREFIX", "OBJECT_KEY"), text: "What is recorded with a copy. With OBJECT_PREFIX, `key.prefix` can change."},
	{name: "encryption.enabled", typ: Bool, fallback: "false", text: "Whether segments are encrypted with AES-256-GCM."},
	{name: "encryption.key.pair.id", typ: String, text: "The RSA key pair for new segments."},
	{name: keyPairs, typ: List, text: "All key pairs. Each has the PEM files `encryption.key.pairs.ID.public.key.file` and `….private.key.file`."},
	{name: "key.prefix", typ: String, text: "The beginning of the names of all objects."},
	{name: "segment.format", typ: String, fallback: "kafka", check: oneOf("kafka"), text: "Iceberg is not supported."},
	{name: "storage.aws.access.key.id", typ: Password, text: "Without it, the keys come from variables, a profile or a role."},
	{name: "storage.aws.certificate.check.enabled", typ: Bool, fallback: "true", text: "Whether the server's certificate is checked."},
	{name: "storage.aws.credentials.file", typ: String, text: "A file with the keys as properties. It is read again while the broker runs."},
	{name: "storage.aws.credentials.provider.class", typ: Class, fallback: unset, check: anAmazonProvider, text: "Where the keys come from."},
	{name: "storage.aws.secret.access.key", typ: Password, text: "The secret of the access key."},
	{name: "storage.aws.session.token", typ: Password, text: "The token of a temporary access key."},
	{name: "storage.backend.class", typ: Class, text: "`" + aivenS3 + "` or `" + aivenDirectory + "`."},
	{name: "storage.root", typ: String, text: "The directory of FileSystemStorage. It must exist, and all brokers must share it."},
	{name: "storage.s3.bucket.name", typ: String, text: "The bucket. It must exist."},
	{name: "storage.s3.endpoint.url", typ: Password, fallback: unset, check: anEndpoint, text: "The server, unless it is Amazon's."}, // a URL can have a password
	{name: "storage.s3.multipart.upload.part.size", typ: Int, fallback: "8388608", check: atLeast(5 << 20), text: "The bytes that an upload holds in memory."},
	{name: "storage.s3.path.style.access.enabled", typ: Bool, fallback: unset, text: "Whether the bucket is in the path, not in the host's name."},
	{name: "storage.s3.region", typ: String, text: "The region of the bucket."},
	{name: "storage.s3.storage.class", typ: String, text: "The storage class of new objects."},
	{name: uploadRate, typ: Int, fallback: unset, check: atLeast(1), text: "As `remote.log.manager.copy.max.bytes.per.second`. The lower one counts."},
})}

var apacheKeys = plugin{storagePrefixKey, []string{"broker.id", "delete.", "transferer."}, index([]key{ //nolint:misspell // Apache's key
	{name: "dir", typ: String, text: "The directory of LocalTieredStorage, and its only key. All brokers must share it."},
})}

// The other keys of the metadata manager are for its clients. Our brokers read the topic as they talk to each other.
var metadataKeys = plugin{metadataPrefixKey, []string{""}, index([]key{
	{name: "remote.log.metadata.topic.num.partitions", typ: Int, fallback: "50", check: atLeast(1), text: "Partitions of `__remote_log_metadata`."},
	{name: "remote.log.metadata.topic.replication.factor", typ: Short, fallback: "3", check: atLeast(1), text: "Its replicas."},
	{name: "remote.log.metadata.topic.retention.ms", typ: Long, fallback: "-1", check: atLeast(-1), text: "Its retention, which must exceed that of every tiered topic; -1: no limit."},
})}

package foreign

import (
	"path/filepath"
	"testing"

	"understudy/internal/platform/objectstore"
)

// StorageTests has LocalTieredStorage, the only plugin for tiered storage that Apache publishes.
var StorageTests = Set{"storagetests", []string{"org.apache.kafka:kafka-storage:3.9.2:test"}}

// LocalTier returns the settings with which both kinds of broker tier into a directory, without long pauses.
func LocalTier(t testing.TB, dir string) map[string]string {
	t.Helper()
	return LocalTierFrom(jars(t, StorageTests), dir)
}

// LocalTierFrom is LocalTier for programs that are not tests. It takes the folder of Jars, which only Apache's broker reads.
func LocalTierFrom(storageTests, dir string) map[string]string {
	return map[string]string{
		"remote.log.storage.system.enable":          "true",
		"remote.log.storage.manager.class.name":     "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.class.path":     filepath.Join(storageTests, "libs", "kafka-storage-3.9.2-test.jar"),
		"remote.log.metadata.manager.listener.name": "PLAINTEXT",
		"remote.log.manager.task.interval.ms":       "200",
		"log.retention.check.interval.ms":           "200",
		"log.initial.task.delay.ms":                 "200",
		"understudy.remote.delete.delay.ms":         "0",
		"rsm.config.dir":                            dir,

		"rlmm.config.remote.log.metadata.topic.num.partitions":     "3",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
	}
}

// BucketTier returns the settings of Aiven's plugin for a bucket with static keys.
func BucketTier(bucket objectstore.S3Config) map[string]string {
	return map[string]string{
		"remote.log.storage.system.enable":         "true",
		"remote.log.storage.manager.class.name":    "io.aiven.kafka.tieredstorage.RemoteStorageManager",
		"rsm.config.storage.backend.class":         "io.aiven.kafka.tieredstorage.storage.s3.S3Storage",
		"rsm.config.storage.s3.bucket.name":        bucket.Bucket,
		"rsm.config.storage.s3.region":             bucket.Region,
		"rsm.config.storage.s3.endpoint.url":       bucket.Endpoint,
		"rsm.config.storage.aws.access.key.id":     string(bucket.Keys.ID),
		"rsm.config.storage.aws.secret.access.key": string(bucket.Keys.Secret),
	}
}

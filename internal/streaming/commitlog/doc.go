// Package commitlog stores the logs of partitions in the files of Apache Kafka 3.9. Each partition
// has segments with offset, time and transaction indexes, producer snapshots, the leader epoch
// checkpoint and partition.metadata. Each log directory has meta.properties, the offset
// checkpoints, the lock and the mark of a clean shutdown. Apache's broker can start with a
// directory that this package wrote, and vice versa. It ignores the files that only this package
// has: see docs/internals/file-formats.md.
//
// # Owners
//
// Package logdir owns the log directories: their locks, identity and checkpoints. A Manager owns the
// logs in them, and a keeper for each directory's background work. A Log owns one partition's
// replica on disk: its bytes, its offsets, the leader epochs, and the producers' sequence numbers. It
// knows nothing of leaders, followers and in-sync replicas: the caller decides which broker may append,
// and sets the high watermark. The comment of Log lists its parts.
//
// # Reads
//
// Log.Read finds the batches, and returns a Slice. The caller reads or sends the bytes later, and
// closes the Slice. Read has only the records from the local start on: see twostarts.go.
//
// # Concurrency
//
// All methods may be called concurrently. Within a Log, one goroutine at a time writes. It holds
// the writer's lock until the data is in the file. Readers never take that lock. They read the
// published state (segments, sizes, end offset) under a lock that is held for nanoseconds. Locks
// nest in this order: Manager.changes, Manager.mu, Log.moving, Log.replacing, Log.begin,
// Log.maintenance, Log.writer, published, then those of the file cache and the checkpoints.
//
// An idle partition costs its Log value (some KiB), and no goroutine, timer or open file: files are
// opened on use, and the least recently used ones are closed.
//
// # Durability
//
// When an append returns, its data is in the page cache. It survives kill -9, but not a power loss.
// The directory's flusher fsyncs it within a second, if the disk has time: see backlog.
// A background flush moves the recovery point and a producer snapshot together every
// Config.FlushBytes and in rounds, so that a restart after a crash checks little. Log.SyncTo waits for an fsync,
// which all its callers share. With Log.SyncInTurn, the logs of a directory take turns, so that
// each fsync covers more.
//
// After a failed write or fsync, the logs of the directory accept nothing until the server restarts
// (KAFKA_STORAGE_ERROR), because the content of the page cache is unknown after a failed fsync. A
// full disk is no such failure: see logdir/space.go.
//
// # Differences from Kafka in the same files
//
// A producer snapshot has an entry for each of a producer's last five batches, oldest first. Kafka
// writes one entry, and its reader uses the last one. Index files are not preallocated. A snapshot
// may be in the middle of a segment; it is named by its offset like any other. Segments with messages
// of formats 0 and 1 are rewritten: see oldformats.go.
//
// # Damage
//
// No checksum covers a batch's base offset and leader epoch, so the neighbouring batches and the epoch
// cache check them (integrity.go). Indexes and the epoch checkpoint have no checksums either: where they
// disagree with the batches, the batches count (timecheck.go). A scrubber rereads old segments. A start removes a torn
// end, but keeps damage that is followed by good batches, for a repair: see package layout. Damaged batches may hide a
// producer's last sequence number, so until then that producer gets an error that it retries.
package commitlog

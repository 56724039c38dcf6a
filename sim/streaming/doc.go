// Package streaming simulates clusters of brokers with their clients. Package engine says how a run
// works, and docs/internals/simulator.md how to change this world.
//
// # What is real
//
// The request handlers and everything that decides: broker.NewStepped (Produce, Fetch with sessions,
// ListOffsets, OffsetForLeaderEpoch, Metadata, the control requests, and all requests of groups and
// transactions; requests and responses are encoded and decoded), replication.Manager,
// group.Coordinator with classic.Group, txn.Coordinator with its markers, partition.Replica, commitlog
// on vfs.Mem with its recovery, metadata.Cache, registry, znode.Machine with encoded log entries, and
// watch.Table. The loops around them run as coroutines: the controller with its channels and its journal,
// the broker's session and registration, the fetchers, and the loading of the coordinators.
//
// # What is a model
//
// The ensemble is a single machine that applies each request immediately; package sim/coordination
// simulates ensembles. A second machine gets the same entries, encoded, and sometimes a snapshot. Of a topic's
// settings, one is stored in the ensemble, and represents all. Topics are created and grown without a broker.
//
// Connections, the ZooKeeper client and the sender of a controlled shutdown are models. The clients
// are small: idempotent producers that keep five batches in flight and retry forever (the sequence
// numbers of every other one wrap soon), readers that fetch from leaders and followers with fetch
// sessions, members of a consumer group, and a client that commits offsets without being a member. The
// fetches of a repair take no time, but can fail.
//
// Groups and transactional ids belong to one of several partitions of their internal topics. In half of
// the runs, the controller writes and announces only a few partitions at a time, and new logs get their
// files with their first record, as with thousands of partitions.
//
// In a quarter of the runs, producers with a transactional id write to a topic of their own, each to
// some of its partitions at a time, with several batches in flight, and commit offsets of a group with it.
// They commit or abort, also while requests are in flight. Readers with isolation.level=read_committed read the topic from any
// replica. The controller does not allocate the producer ids.
//
// In a quarter of the runs, the members of another group use the consumer protocol (KIP-848). They do not
// fetch: they have positions that grow by themselves, and commit them.
//
// # Faults
//
// Network. A connection delivers messages in order, each after a random delay, sometimes a long one.
// When a connection breaks, the later messages on it are lost. Earlier ones can still arrive, even
// after messages on the next connection. A request without an answer is sent again on a new
// connection, so a broker can execute it twice, and late. The ensemble does not, because a session
// moves with its connection. Links are cut for a while, in one direction or both; in a quarter of the
// runs, by firewalls that refuse connections. With witnesses a port can be closed, too. Messages are not
// forged or altered. In a third of the runs, many of the ensemble's responses are lost after it has
// executed a write, and the registry repeats the write.
//
// Restarts. All brokers stop soon after each other, killed or properly, or the ensemble cannot be reached
// for a while, or both. Administrators do not wait for it. A process can end soon after its start, whatever
// the reason for that start was.
//
// Older copies. A broker's disk is replaced by an empty one, or by a copy that was made some seconds ago,
// while another replica has all committed records. It may be the last one in sync: then an operator asks
// for an unclean election in the end, which must lose nothing. The state of the ensemble is replaced by
// such a copy while all brokers are down. Then the epochs of controllers and leaders, and the versions of
// partition states, begin again at lower numbers, and the ISRs are out of date. Clients forget which
// epochs they have seen. A copy of a running broker starts next to it.
//
// Processes. A broker can be killed at any time, also between two disk operations in the middle of a
// step. Its files then have everything that was written, because the page cache survives. A broker can
// be paused, and continues with all messages that have arrived since. In some runs, the leaders of a
// partition are killed one after another, soon after each was elected. Group members stop, with or
// without leaving the group, and return; static members return as themselves. Transactional producers
// stop in the middle of a transaction, and another process follows with the same transactional id.
// Sometimes the former one continues all the same.
//
// Disks:
//
//   - Power loss, also between two disk operations. Data that was not synced is gone, or part of
//     it is, or pages of it are zeros. Names that were not synced are gone. With flush.messages=1
//     (config.durable), any broker can lose power at any time, or all together, and no acknowledged
//     record may be lost. By default, acks=all means that all in-sync replicas have a record in
//     their page cache. So a broker loses power only while another member of the ISR has everything
//     and is up, and it stays down until it has left the ISR. Anything more makes Kafka's defaults
//     lose data.
//   - A failed fsync of one log. The broker gives up the log directory, acknowledges nothing more
//     for it, and exits soon. Data that was not synced may be gone.
//   - Writes fail for a while, some after a part of their bytes, and no reserve helps. The broker
//     gives up the log directory and exits. No data is lost.
//   - In some runs, another program fills a volume, or one of each broker. The broker must not
//     give the directory up. Logs move between the directories, and brokers are killed during that.
//     At the end, one broker stays full until producers have continued. In Tiering, all stay full until
//     their segments are in the store.
//   - One of two log directories fails, until an operator repairs the disk and restarts the
//     broker. That happens soon, or only if a partition cannot do without it after the last fault.
//     The rest of the broker keeps working.
//   - All disks of a broker hang for a while, but its session continues. Or only its writes block.
//   - Damage to the files of one broker, while others in its ISRs have everything: a flipped bit,
//     or up to 60 bytes that belong elsewhere (a misdirected write). It hits logs, indexes,
//     snapshots and checkpoints. Damaged data must not be served or replicated, and must be found
//     and repaired from other replicas. Bits are not flipped in a batch's base offset and leader
//     epoch, which Kafka's checksum does not cover; see docs/compatibility.md.
//   - An operator deletes all indexes of such a broker, or its transaction indexes, producer
//     snapshots or epoch checkpoints.
//
// Sick machines (ailments.go, tcp.go). A machine's link, or only that to one other broker, loses a share of its packets, is
// narrow, or drops large packets, in one direction or both. Its process runs for a twentieth of the time. Its writes wait for a
// disk that is a hundred times slower.
//
// Clocks. The wall clock of a broker is off by up to minutes, and up to 5 % fast or slow.
//
// Sessions. A session expires if the ensemble has not heard from the broker for the timeout,
// soon after most kills, when the controller asks for it, and sometimes without a reason. Its member can lag: then
// its reads and watches see no change until it syncs or writes. A write can arrive seconds after its timeout.
//
// Administrators. In some runs they delete records, up to the middle of a batch, and add replicas
// afterwards. In some they change settings, rights and quotas through any broker, and settings also while a broker
// reads them to take a role; some of these reads fail. In a third of the runs they create a topic, add partitions,
// delete it, and create it again with the same name, while its clients continue. The deletion may be sent to a
// controller that has been replaced.
//
// Compaction. In a quarter of the runs, the producers' topics are compacted, by each broker at its own
// times. A producer's records are the rows of a table. Only records that a committed one has replaced
// may be missing. Half of the runs with transactions compact their topic. Its producers share one table,
// and also delete rows. Records of aborted transactions may be missing, too.
//
// Tiered storage, in Tiering. The store is slow, hangs, refuses, or reports a failure after a call has taken
// effect. Records expire by time and by size. Readers begin again at the log start, and search by time.
//
// Only Aging also has retention, compacts the coordinators' topics, and sets clocks.
//
// Not simulated: elections that lose committed records, groups that change between the classic and the consumer protocol,
// and a power loss of all brokers without flush.messages.
//
// A run ends early only in the states that elections.go names.
//
// # Invariants
//
//	one-leader-per-epoch   at most one broker leads a partition in a leader epoch
//	log-matching           logs with the same epoch at an offset are the same up to it
//	committed-lost         every member of the ISR has all committed records: those below a leader's high
//	                       watermark
//	hw-beyond-isr          a leader's high watermark is not above the log end of a member of the ISR, or of an
//	                       eligible replica that has kept running
//	hw-beyond-log          a follower's high watermark is not above its own log end
//	hw-goes-back           a leader's high watermark does not move back
//	below-min-isr          ... nor forward while the ISR is smaller than min.insync.replicas
//	hw-beyond-commit       records below a follower's high watermark are committed
//	epoch-fence            a request for a leader epoch is answered only by the leader of that epoch
//	isr-by-controller      only the current controller writes partition states, and a leader's ISR is one
//	                       that was written
//	unfenced-write         ... and only the current controller marks a topic for deletion
//	change-lost            an acknowledged change of a topic, setting, right or quota is in the ensemble
//	change-undone          ... and no write of a request that had ended before replaces it
//	change-unapplied       ... and in the end, every broker applies what the ensemble has
//	default-settings       a broker hosts no partition without the settings of its topic
//	syncs-per-request      the syncs of a request do not grow with its reads
//	live-controller        a controller is deposed only if its process has died
//	writes-pause           a partition with enough in-sync replicas in a healthy majority takes writes within the
//	                       times of docs/guarantees.md
//	acks-1-lost            a replaced leader loses only moments of what it acknowledged alone, and keeps a copy
//	acks-1-paced           a saturated link to the followers delays acks=1 only for a moment, and refuses nothing
//	sick-broker-stays      15 s after a machine falls sick, its broker is named, and is neither a leader nor the controller
//	slow-follower-expelled ... and stays in the ISRs if it is only slow
//	false-alarm            no other broker is called sick, and none in a cluster that is slow for other reasons
//	futile-failover        a short pause is not reported while no broker can log in to another
//	state-node             a partition state has its leader in the ISR, the ISR within the assignment, and
//	                       an epoch that is not older than the one before
//	reassignment-early     a reassignment ends only after all its replicas have been in the ISR, except kept
//	                       ones on a disk that was filled; then the ISR does not shrink
//	ack-uncommitted        acknowledged records are committed, at the offset that was returned
//	ack-without-right      a broker acknowledges nothing while it is not sure of its session, or after its
//	                       disk has failed. Peers may end a pause only if the ensemble stays away after it
//	duplicate, order       no record is in a log twice, or before an earlier one of its producer
//	producer-forgotten     a leader that has the last batch of a producer accepts the next one
//	producer-state         a log's producer state agrees with its records
//	epoch-cache            a log's epoch cache agrees with its records
//	reader-goes-on         a reader gets every committed record once, in order
//	latest-goes-back       the end offset that a reader is told does not move back
//	corrupt-read           damaged batches are not served; a broker with damaged files may send them with a
//	                       wrong checksum
//	poll-skip              the members of a group read every record: none starts after unread ones
//	generation-goes-back   the generation of a group grows, in its records and in responses
//	double-owner           no two members of a generation own the same partition, and no consumer gets one
//	                       that another one still uses
//	commit-unreplicated    commits and assignments are answered only after their records are committed
//	offset-outlives-topic  the offsets of a deleted topic do not count for the next one of that name
//	commit-lost            an acknowledged offset stays until a later commit or deletion
//	stale-generation       a coordinator serves a member only in the current generation
//	stale-commit           commits of an old generation, of a replaced member, or for a partition that another
//	                       consumer has got, are refused
//	member-expelled        a member that sends heartbeats is not removed
//	transaction-torn       a transaction has the same outcome in all its partitions, with all its records: the
//	                       one that its producer was told
//	transaction-early      no marker is written, and no outcome is acknowledged, before the decision is
//	                       committed in the coordinator's log
//	transaction-offset     a transaction's offset is visible if the transaction is committed, and only then
//	transaction-hangs      after the last fault, every transaction ends
//	orphan-outcome         a transaction that a power failure leaves open ends as its coordinator's log says
//	fenced-producer        a producer's requests fail after another one has got its transactional id
//	last-stable-offset     it is the first offset of the oldest open transaction, or the high watermark
//	read-committed         readers of committed records get those of all committed transactions, and no others;
//	                       from a compacted topic, at least the newest one of each key
//	waits-for-disk         a request for a partition in a failed log directory is answered immediately
//	coordinates-without-disk
//	                       a broker does not coordinate groups whose partition is in such a directory
//	local-delete-early     a local segment goes only after the store has its records, and a synced event says so
//	retention-early        no log start passes a record, and no copy of it is deleted, within its retention
//	waits-for-store        a store that hangs delays no write, election or local fetch, and has no broker reported
//	tier-backlog           after the last fault, all segments are copied and leave the disks, and unneeded copies go
//	expired-early          in Aging, last week's records and offsets exist, whatever one machine's clock has shown
//	left-behind            ... and a month after the last client, tables, files and znodes are as small as in a new cluster
//	out-of-sight           ... and each loop of a broker keeps its tables where that census finds them
//	read, recovery, disk   logs can be opened and read, and are given up only after a fault
//	identical-state        two machines with the same entries have the same state, also after a snapshot
//	session-life           no ephemeral znode survives its session, and no process takes the session of one that runs
//	assertion              no assertion in the product fails: see package invariant
//	no-convergence         after the last fault, everything is replicated, acknowledged and read in the end
//	no-progress            every step ends, and so does the run
//
// # Invariants of Standby
//
//	copy-differs           a copied record has the source's offset, content and producer, and none is left out
//	history-mixed          a copy does not continue in another history, unless the source has deleted its last record
//	copy-deleted           the standby deletes only records that the source has deleted from the same history
//	deletion-missed        after a switch, a compacted topic has the source's keys and values
//	lag-understated        a topic has all records from before the time at which it is said to be complete
//	source-written         the standby sends its source only requests that read, and orders
//	both-writable          the standby takes no record before it opens, and after a switch the source takes none
//	epoch-below-source     the standby opens with higher leader epochs than the source has
//	switch-loses           after a switch, the standby has every acknowledged record
//	switch-doubles         ... and stores none of them again
//	switch-tears           ... and each transaction has one outcome: the one that its producer was told
//	failover-misses        after a failover, the standby has all records from before the announced time
//	failover-tears         ... and aborts no transaction that was committed before it
//	failover-hangs         ... and opens without an open transaction
//	failover-commits       ... and commits no transaction that has begun at the source
//	cut-wrong              ... and each log continues at the end of its copy, which the failover names
//	takeover-refuses       idempotent producers continue at the standby
//	takeover-stalls        after the last fault, a switch or failover ends, and so does every transaction
package streaming

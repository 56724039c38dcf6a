// Package wal stores a member's raft log and snapshots on disk, with checksums.
//
// The raft loop reads a Log, which implements raft.Storage. One goroutine, the log writer, writes
// it. Append writes any number of raft's storage requests as one frame, and syncs once. An entry
// can be read only after that sync. A failed write or sync is final: every later Append returns the
// same error, because the content of the disk is unknown after it.
//
// # Files
//
//	DIR/understudy-coordinator.json   identity: format version, member, members,
//	                                  incarnation, ensemble
//	DIR/.lock                         fcntl lock, held while the log is open
//	DIR/log/SEQUENCE.wal              segments
//	DIR/log/owner                     the same number as in the identity, and its checksum
//	DIR/log/end                       how far the log has gone: see endFile
//	DIR/snapshot/INDEX.snapshot       the tree at exactly that index
//	DIR/**/*.tmp                      incomplete; removed at start
//
// All integers are little-endian.
//
//	segment  = magic "USTDYWAL" | version u32 | crc u32               16 bytes
//	           frame*
//	frame    = mark u32 | sequence u64 | bytes u32 | crc u32          20 bytes, then
//	           record*                                                "bytes" of them
//	record   = bytes u32 | crc u32 | type u8 | payload                bytes = 1 + len(payload)
//
//	type 1 entry       index u64 | term u64 | raft entry type u8 | data
//	type 2 hard state  term u64 | vote u64 | commit u64
//	type 3 base        index u64 | term u64   of the entry before the next one, which may be removed
//	type 4 reset       index u64 | term u64   this snapshot has replaced everything before
//
//	snapshot = magic "USTDYSNP" | version u32 | index u64 | term u64  28 bytes
//	           body | body bytes u64 | crc u32 of all before
//
// crc is CRC-32C; a frame's covers its header, a record's its type and payload.
//
// # Torn or corrupt
//
// A frame is written only after the one before it is durable. So an invalid frame that is followed
// by a valid one was complete at some time. That is corruption: Open returns an error with file and
// offset. An invalid frame at the end of the last segment is a torn write if it is short or has a
// sector of zeros, as after a crash. It was never acknowledged, so Open removes it and logs that.
// Any other damage at the end is corruption, too, because the frame may have been acknowledged.
//
// A segment gets its name when its first frame is durable. So a segment without that frame is
// corruption: it was emptied or zeroed, and may have had acknowledged entries.
//
// A file that has lost its end can look like a torn write, or like a whole log. So the log must have
// every frame that it had at the last start or clean stop. Zeros in the place of a later frame are
// corruption if endFile knows that the frame was durable.
//
// If the frame with the missing number is further back in the file, it was written to the wrong
// place. That is corruption, too. Open syncs the files that it finds before their content counts,
// because a killed process may have written without a sync.
//
// An entry with an index that exists replaces that entry and all later ones, as in raft.
package wal

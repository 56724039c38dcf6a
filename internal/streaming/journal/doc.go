// Package journal describes the elections of partition leaders: why a leadership ended, which
// replicas could have taken over, why one of them was chosen, and how long the partition had no
// leader. It has the records of elections, and limits their size. From the records, it explains the
// history of a partition or the latest failover as text.
//
// A Wave has all elections that a controller made because of one event, such as the death of a
// broker. After the controller has notified the new leaders, it writes the wave to a znode, or to
// several if it is large (packed.go). There are WavesMax such znodes, and a new wave replaces the
// oldest one, so the journal cannot grow. An additional record, Leaders, has the leader of each
// partition after some wave. A new controller, or a reader, compares it with the partitions' states
// to find elections without a record: those of an Apache controller, which keeps no journal, or of
// a controller that died before it wrote the record.
//
// The package is deterministic. Package registry reads and writes the znodes, and package
// controller has the goroutine that writes them.
package journal

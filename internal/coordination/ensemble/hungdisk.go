package ensemble

import (
	"log/slog"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// diskWatch notices a disk that hangs: a write or fsync of the log that neither ends nor fails.
// Raft does not notice, because heartbeats need no disk: the leader would stay, and no write
// through it would ever be answered.
//
// It counts ticks, not time, because a process that was paused has no reason to suspect its disk.
type diskWatch struct {
	*consensus
	logger *slog.Logger
	writer *logWriter
	dir    string

	rounds uint64 // of the log writer, when it was last seen to make progress
	ticks  int    // since then, with something to write

	commits commitPace
}

// diskHungTicks is the longest election timeout. A leader that cannot store an entry for as long as
// its followers would wait for a dead leader is no better than a dead one.
const diskHungTicks = 2 * electionTicks

func (d *diskWatch) hung() bool { return d.ticks >= diskHungTicks }

// outpaced reports whether the present write has lasted twice as long as the ensemble needs for a commit. If all
// disks are slow, one of them is always the last to finish, and that is no reason to avoid it.
func (d *diskWatch) outpaced() bool { return d.ticks >= 2*d.commits.ticks }

// hungFor is how long the disk has not answered.
func (d *diskWatch) hungFor() time.Duration { return time.Duration(d.ticks) * raftTick }

// tick reports whether a disk that hung answers again.
func (d *diskWatch) tick() (answers bool) {
	status := d.node.BasicStatus()
	d.commits.tick(status.GetCommit())
	rounds, was := d.writer.rounds.Load(), d.hung()
	if rounds != d.rounds || d.writer.waiting.Load() == 0 {
		d.rounds, d.ticks = rounds, 0
		if was {
			d.logger.Info("the log's disk answers again")
		}
		return was
	}
	d.ticks++
	if !d.hung() {
		return false
	}
	if !was {
		d.logger.Warn("the log's disk does not answer; this member will not lead until it does", "dir", d.dir, "waited", d.hungFor())
	}
	d.handOver()
	return false
}

// handOver transfers leadership to a member that has stored what this one could not. If there is
// none, all disks are slow, and another leader would not help.
func (d *diskWatch) handOver() {
	if !d.leads() || !d.outpaced() {
		return
	}
	if successor := d.successor(0, d.lastAppended()+1); successor != 0 {
		d.node.TransferLeader(uint64(successor)) // does nothing if it is in progress
	}
}

// commitPace is how long the ensemble needs to commit an entry. It times one entry after the other.
type commitPace struct {
	index  uint64 // of the entry that is being timed; 0: none
	waited int    // the ticks since that entry has arrived
	ticks  int    // the ticks that the previous entry needed
}

func (p *commitPace) arrived(entries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	if first := entries[0].GetIndex(); p.index == 0 || first <= p.index { // a new leader can replace the entry
		p.index = first
		p.waited = 0
	}
}

func (p *commitPace) tick(commit uint64) {
	switch {
	case p.index > commit:
		p.waited++
	case p.index > 0:
		p.ticks = p.waited
		p.index = 0
	}
}

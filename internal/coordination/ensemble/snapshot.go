package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/metric"
)

// snapshots writes, sends and receives the snapshots of the tree.
type snapshots struct {
	m             *Member
	saving        atomic.Bool   // one at a time
	followersHave atomic.Uint64 // the last entry that all connected members have, see compactTo

	times metric.Times // of those written
	sent  atomic.Uint64
	last  atomic.Value // a LastSnapshot

	// For tick: the bytes of log after the last snapshot when a calm began, and the ticks since then.
	calmFrom int64
	calmFor  int
	// For relieveDisk: the log's size at the last tick, and the ticks for which it has been crowded.
	logBytes   int64
	crowdedFor int
}

// LastSnapshot describes the snapshot that a member has written or read last. It is zero if there is none.
type LastSnapshot struct {
	Zxid jute.Zxid
	At   time.Time
}

func (s *snapshots) note(zxid jute.Zxid) {
	s.last.Store(LastSnapshot{zxid, s.m.config.wall(s.m.config.now())})
}

// save writes a frozen tree, and removes the log before it except for a tail for members that are
// behind. It runs next to the apply loop.
func (s *snapshots) save(id wal.SnapshotID, frozen *znode.Snapshot) {
	m := s.m
	begin := m.config.now()
	if !s.fits(frozen) {
		frozen.Close()
		m.logger.Warn("no room for a snapshot; the log keeps growing")
		return
	}
	var size int64
	err := m.log.SaveSnapshot(id, func(w io.Writer) (err error) {
		size, err = frozen.WriteTo(w)
		return err
	})
	zxid := frozen.LastZxid()
	frozen.Close()
	if err == nil {
		err = m.log.Compact(s.compactTo(id, size))
	}
	if m.log.SurvivesFullDisk(err) {
		m.logger.Warn("no room for a snapshot; the log keeps growing", "error", err)
		return
	}
	if err != nil {
		if !m.stopped() {
			m.fail(err)
		}
		return
	}
	took := m.config.now().Sub(begin)
	s.times.Add(took)
	s.note(zxid)
	m.logger.Info("snapshot saved", "index", id.Index, "term", id.Term, "took", took.Round(time.Millisecond))
}

// fits measures a snapshot for a crowded volume first: one that fails halfway takes the room of the log's writes.
func (s *snapshots) fits(frozen *znode.Snapshot) bool {
	if !s.m.log.Crowded() {
		return true
	}
	size, _ := frozen.WriteTo(io.Discard)
	return s.m.log.MakeRoom(size)
}

// relieveDisk has a snapshot replace a log that crowds its volume: after each segment, and from time to time.
func (s *snapshots) relieveDisk() {
	if !s.m.log.Crowded() || s.m.applier.applied.Load() == 0 {
		s.crowdedFor = 0
		return
	}
	if s.saving.Load() {
		return
	}
	bytes := s.m.log.Bytes()
	if bytes != s.logBytes || s.crowdedFor%calmTicks == 0 {
		s.m.applier.put(applyItem{forceSnapshot: true})
	}
	s.logBytes, s.crowdedFor = bytes, s.crowdedFor+1
}

// A member is calm if its log grows by less than a 64th of SnapshotBytes in calmTicks.
const calmTicks = int(5 * time.Second / raftTick)

// tick is called by the raft loop. In the calm after many writes it has a snapshot written early: that
// disturbs few clients now, and the next start need not apply those writes, which takes several times as
// long as reading their result.
func (s *snapshots) tick() {
	s.relieveDisk()
	since, limit := s.m.applier.sinceBytes.Load(), s.m.config.SnapshotBytes
	if since < s.calmFrom || since > s.calmFrom+limit/64 {
		s.calmFrom, s.calmFor = since, 0
	}
	if s.calmFor++; s.calmFor%calmTicks == 0 && since > limit/4 {
		s.m.applier.put(applyItem{forceSnapshot: true})
	}
}

// heldLogFactor is how many times SnapshotBytes the log may reach for a connected member that is
// behind, on top of the snapshot's size.
const heldLogFactor = 4

// compactTo is the last entry to remove after a snapshot of this size. The log keeps the entries
// that connected members lack: a member that is being sent a snapshot needs the entries after it,
// and would otherwise need the next snapshot by the time it has this one. A member that is so slow
// that the log grows beyond the bound gets another snapshot.
func (s *snapshots) compactTo(id wal.SnapshotID, size int64) uint64 {
	if s.m.members.alone() { // no other member needs a tail, and each start would read it
		return id.Index
	}
	if s.m.log.Room().Full {
		return id.Index
	}
	if s.m.log.Crowded() {
		return min(id.Index, s.followersHave.Load())
	}
	index := id.Index - min(id.Index, s.m.config.KeepEntries)
	if s.m.log.Bytes() > heldLogFactor*s.m.config.SnapshotBytes+size {
		return index
	}
	return min(index, s.followersHave.Load())
}

// noteFollowers is called by the raft loop. Only the leader knows what the other members have, and
// only the leader sends them entries.
func (s *snapshots) noteFollowers(c *consensus) {
	all := uint64(math.MaxUint64)
	if c.leads() {
		c.node.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
			if c.members.connected(znode.MemberID(id)) {
				all = min(all, max(p.Match, p.PendingSnapshot))
			}
		})
	}
	s.followersHave.Store(all)
}

// readSnapshot builds a tree from a snapshot on disk.
func readSnapshot(log *wal.Log, id wal.SnapshotID) (*znode.Machine, error) {
	body, err := log.ReadSnapshot(id)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	machine, err := znode.Restore(body)
	if err != nil {
		return nil, fmt.Errorf("ensemble: cannot restore the snapshot at entry %d: %w", id.Index, err)
	}
	return machine, nil
}

// send sends the newest snapshot to a member that needs entries that the log no longer has, on a
// connection of its own. Raft continues in the meantime. The newest snapshot may be newer than the
// one that raft asked for, which serves as well.
func (s *snapshots) send(message *pb.Message) {
	m, to := s.m, znode.MemberID(message.GetTo())
	m.runAsync(func() {
		id := m.log.NewestSnapshot()
		begin := m.config.now()
		s.stream(to, id, message, func(err error) {
			status := raft.SnapshotFinish
			if err != nil {
				status = raft.SnapshotFailure
				m.logger.Warn("cannot send a snapshot to a member; retrying later", "member", uint64(to), "index", id.Index, "error", err)
				s.repair(id)
			} else {
				s.sent.Add(1)
				m.logger.Info("snapshot sent", "member", uint64(to), "index", id.Index, "took", m.config.now().Sub(begin).Round(time.Millisecond))
			}
			m.events.Put(func(l *loop) {
				// A member ignores a snapshot of an earlier term, so what became of it means nothing.
				if l.current().term == message.GetTerm() {
					l.node.ReportSnapshot(uint64(to), status)
				}
			})
		})
	})
}

// repair checks a snapshot that could not be sent. If its file was damaged after it was written,
// every receiver refuses it, so it is replaced by a snapshot of the tree in memory.
func (s *snapshots) repair(id wal.SnapshotID) {
	err := s.m.log.CheckSnapshot(id)
	if !errors.Is(err, wal.ErrCorrupt) || s.m.stopped() {
		return
	}
	s.m.logger.Error("snapshot damaged; writing a new one", "index", id.Index, "cause", err)
	s.m.applier.put(applyItem{forceSnapshot: true})
}

// stream sends a snapshot's file and calls done once with the result.
func (s *snapshots) stream(to znode.MemberID, id wal.SnapshotID, message *pb.Message, done func(error)) {
	file, size, err := s.m.log.SnapshotFile(id)
	if err != nil {
		done(err)
		return
	}
	frame, err := snapshotFrame(id, size, s.m.log.Ensemble(), s.m.members.roster(), message)
	if err != nil {
		_ = file.Close()
		done(err)
		return
	}
	s.m.carrier.SendSnapshot(to, frame, file, time.Duration(s.m.config.InitLimit)*s.m.config.TickTime, func(err error) {
		_ = file.Close()
		done(err)
	})
}

// receive makes a snapshot that arrives durable, unless the tree is newer.
func (s *snapshots) receive(a arrivingSnapshot, body io.Reader) error {
	id := snapshotID(a.message)
	if id.Index <= s.m.applier.applied.Load() {
		_, err := io.CopyN(io.Discard, body, a.size)
		return err
	}
	if data := a.message.GetSnapshot().GetData(); len(data) > 0 { // an older version sends none
		members, err := roster.Parse(data)
		if err == nil {
			err = s.m.storeRoster(members, ".received")
		}
		if err != nil {
			return err
		}
	}
	// The snapshot may include the entry that names the ensemble. The id is stored first: after a
	// crash in between, nothing would bring it again.
	if err := s.m.join(a.ensemble, ".joined"); err != nil {
		return err
	}
	return s.m.log.ReceiveSnapshot(id, a.size, body)
}

// snapshotID is the identity of the snapshot in a MsgSnap.
func snapshotID(m *pb.Message) wal.SnapshotID {
	meta := m.GetSnapshot().GetMetadata()
	return wal.SnapshotID{Index: meta.GetIndex(), Term: meta.GetTerm()}
}

// snapshotFrame is raft's message with the identity of the snapshot that is really sent.
func snapshotFrame(id wal.SnapshotID, size int64, ensemble uint64, members *roster.Roster, message *pb.Message) ([]byte, error) {
	meta := &pb.SnapshotMetadata{ConfState: message.GetSnapshot().GetMetadata().GetConfState(), Index: &id.Index, Term: &id.Term}
	message = &pb.Message{
		Type: message.Type, To: message.To, From: message.From, Term: message.Term,
		Snapshot: &pb.Snapshot{Metadata: meta, Data: members.Encode()},
	}
	frame := binary.LittleEndian.AppendUint64(transport.BeginFrame(nil, transport.FrameSnapshot), uint64(size))
	frame = binary.LittleEndian.AppendUint64(frame, ensemble)
	frame, err := proto.MarshalOptions{}.MarshalAppend(frame, message)
	if err != nil {
		return nil, err
	}
	return transport.EndFrame(frame, 0), nil
}

// arrivingSnapshot is the frame before a snapshot's file.
type arrivingSnapshot struct {
	message  *pb.Message
	size     int64
	ensemble uint64 // the sender's
}

func parseSnapshotFrame(payload []byte, from, self znode.MemberID) (a arrivingSnapshot, err error) {
	if len(payload) < 16 {
		return a, io.ErrUnexpectedEOF
	}
	a.size, a.ensemble = int64(binary.LittleEndian.Uint64(payload)), binary.LittleEndian.Uint64(payload[8:])
	if a.message, err = parseRaft(payload[16:], from, self); err != nil {
		return a, err
	}
	if a.message.GetType() != pb.MsgSnap || raft.IsEmptySnap(a.message.GetSnapshot()) || a.size < 0 {
		return a, fmt.Errorf("a %s on a snapshot stream", a.message.GetType())
	}
	return a, nil
}

package ensemble

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// importedIndex is where the log ends after an import. A log of the member's own has at most the empty
// entry of its first leader there: a server that is alone has no ensemble's id, but more entries.
const importedIndex = 1

// ErrCopyFirst is what Config.Import returns if the ensemble must begin with another member's state.
var ErrCopyFirst = errors.New("this member was told to copy the state of another one")

// readImport reads the state that Config.Import gives a new ensemble. A server that is alone stores it
// immediately. A member of several first asks the others whether this is the first start (recovery). If
// this member has a state already, Config.CheckImport decides whether it may continue with that.
func (m *Member) readImport() error {
	if err := m.checkNote(m.config.noted()); err != nil {
		return err
	}
	last, err := m.log.LastIndex()
	if m.config.Import == nil || err != nil {
		return err
	}
	ensemble := m.log.Ensemble()
	switch {
	case ensemble != 0 || m.members.alone() && last > importedIndex:
		if m.config.CheckImport == nil {
			return nil
		}
		return m.config.CheckImport(ensemble)
	case !m.members.alone() && last > 0:
		return nil // the ensemble has begun, and has no id yet
	}
	machine, err := m.config.Import()
	if errors.Is(err, ErrCopyFirst) && !m.members.alone() {
		m.copiesFirst = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("ensemble: cannot read the state to begin with: %w", err)
	}
	if machine == nil {
		return nil
	}
	if len(m.members.others()) > 0 {
		m.imported = machine
		return nil
	}
	id, err := m.saveImport(machine)
	if err == nil {
		err = m.log.InstallSnapshot(id, nil)
	}
	if err != nil {
		return fmt.Errorf("ensemble: cannot store the imported state: %w", err)
	}
	// Last: after a crash before this, the next start imports again.
	return m.log.JoinEnsemble(ensembleID(m.log.Incarnation(), machine.Checksum()))
}

// saveImport stores a state as the snapshot that a log begins with.
func (m *Member) saveImport(machine *znode.Machine) (wal.SnapshotID, error) {
	frozen := machine.Freeze()
	defer frozen.Close()
	id := wal.SnapshotID{Index: importedIndex, Term: max(machine.RaftTerm(), 1)}
	err := m.log.SaveSnapshot(id, func(w io.Writer) error {
		_, err := frozen.WriteTo(w)
		return err
	})
	if err == nil {
		m.logger.Info("state imported", "nodes", machine.NodeCount(), "sessions", machine.SessionCount(), "zxid", fmt.Sprintf("%#x", int64(machine.LastZxid())))
	}
	return id, err
}

// ensembleID makes the id of a new ensemble. Half of it is random: two ensembles that begin with one
// backup differ. The other half is that of the checksum of the imported state, 0 if there is none.
func ensembleID(random, imported uint64) uint64 {
	if imported != 0 {
		random = random<<32 | imported&(1<<32-1)
	}
	return max(random, wal.UnnamedEnsemble+1)
}

// BeganWith reports whether an ensemble began with a state, which has this checksum.
func BeganWith(ensemble, checksum uint64) bool { return uint32(ensemble) == uint32(checksum) }

// ReadState reads the state from a copy of a member's data directory, with all entries of its log.
// If the member was the last leader, these are all that were ever acknowledged.
func ReadState(fsys vfs.FS, dir string) (*znode.Machine, error) {
	log, err := wal.OpenCopy(fsys, dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Abandon() }() // nothing was written
	machine, next := znode.New(), log.NewestSnapshot().Index+1
	if next > 1 {
		if machine, err = readSnapshot(log, log.NewestSnapshot()); err != nil {
			return nil, err
		}
	}
	last, err := log.LastIndex()
	for err == nil && next <= last {
		var entries []*pb.Entry
		entries, err = log.Entries(next, last+1, 1<<20)
		for _, e := range entries {
			batch, has, err := BatchOf(e)
			if err != nil {
				return nil, err
			}
			if has {
				machine.Apply(e.GetTerm(), &batch, nil)
			}
			next++
		}
	}
	machine.ForgetMembers()
	return machine, err
}

// beginning is how the members of a new ensemble agree on the state that it begins with. One folder
// import is enough: the members without one vote, but do not lead before they have copied that state.
type beginning struct {
	own       *znode.Machine // the state that this member imports, until the ensemble begins
	copies    znode.MemberID // the member whose state this one waits for; 0: none
	offer     offer          // of that state, or of own
	refusal   error          // why this member stops
	refusedAt time.Time

	otherList   znode.MemberID // see memberWithOtherList
	otherListAt time.Time
}

// offer describes a state that an ensemble can begin with.
type offer struct {
	checksum uint64 // 0: there is none
	// found: the state was found on the member, which belonged to another ensemble. Of several, the one
	// with the latest epoch and then transaction counts, as in an election of Apache ZooKeeper: a majority
	// of the old members has everything that was acknowledged. Otherwise the operator has chosen the state.
	found       bool
	epoch, last uint64
}

// beats reports whether an ensemble begins with this state if there is another one, too. Two different
// states that the operator has chosen contradict each other.
func (o offer) beats(other offer) bool {
	switch {
	case o.checksum == 0 || other.checksum == 0:
		return o.checksum != 0
	case !o.found || !other.found:
		return !o.found && other.found
	}
	return cmp.Or(cmp.Compare(o.epoch, other.epoch), cmp.Compare(o.last, other.last), cmp.Compare(o.checksum, other.checksum)) > 0
}

// offerOf describes the state that a member has read.
func (c *Config) offerOf(machine *znode.Machine) offer {
	o := offer{checksum: machine.Checksum(), last: uint64(machine.LastZxid())}
	if c.Found != nil {
		o.epoch, o.found = c.Found()
	}
	return o
}

// contradiction returns an error if this member's import is not what the others have. from is a member
// of an ensemble that has begun already, or 0.
func (r *recovery) contradiction(from znode.MemberID) error {
	if r.own == nil {
		return nil
	}
	began := r.answers[from]
	if from != 0 && !BeganWith(began.ensemble, r.offer.checksum) && !(r.offer.found && began.offer.checksum != 0) {
		return fmt.Errorf("ensemble: this member has a state to begin with, and member %d belongs to an ensemble that began "+
			"without it. To copy the ensemble's state, move the folder import or version-2 away. To begin again with this "+
			"member's, stop all members, and run on each other one: understudy coordinator new-ensemble copy", from)
	}
	for id, a := range r.answers {
		if a.offer.checksum != 0 && a.offer.checksum != r.offer.checksum && !a.offer.found && !r.offer.found {
			return fmt.Errorf("ensemble: member %d imports another state than this member. Give all members the same copy "+
				"of the last leader's data in the folder import, or only one of them", id)
		}
	}
	return nil
}

// refuse stops this member, after the others had the time to learn of its import: they have the same
// reason to stop.
func (r *recovery) refuse(err error) {
	if r.refusal == nil {
		r.refusal, r.refusedAt = err, r.now
	} else if r.now.Sub(r.refusedAt) >= 2*recoveryAskInterval {
		r.m.fail(r.refusal)
	}
}

// beginsWithout reports whether others begin an ensemble, and did not know of this member's import; or
// whether this member must not begin one, because no member has a state.
func (r *recovery) beginsWithout() bool {
	if _, best := r.bestOffer(); r.m.copiesFirst && best.checksum == 0 {
		return true
	}
	for _, a := range r.answers {
		if r.own != nil && a.state == stateVoter && a.ensemble == 0 && a.offer.checksum == 0 {
			return true
		}
	}
	return false
}

// bestOffer is the state that the ensemble begins with, and a member that has it; 0 if there is none, or
// if it is this member's own.
func (r *recovery) bestOffer() (member znode.MemberID, best offer) {
	if r.own != nil {
		best = r.offer
	}
	for _, id := range r.members.others() {
		if a := r.answers[id]; a.offer.beats(best) {
			member, best = id, a.offer
		}
	}
	return member, best
}

// install begins with the import: the state becomes the first snapshot. Raft receives it like that of
// a leader, and forgets that leader by entering the next term.
func (r *recovery) install(then func()) {
	r.storing = true
	machine := r.own
	r.m.runAsync(func() {
		id, err := r.m.saveImport(machine)
		r.m.events.Put(func(*loop) {
			r.storing, r.own = false, nil
			if err == nil {
				err = r.restore(id)
			}
			if err != nil {
				r.m.fail(fmt.Errorf("ensemble: cannot store the imported state: %w", err))
				return
			}
			then()
		})
	})
}

func (r *recovery) restore(id wal.SnapshotID) error {
	term := max(id.Term, r.node.BasicStatus().GetTerm())
	self, from := uint64(r.members.self), uint64(r.members.others()[0])
	return errors.Join(r.adoptTerm(term), r.node.Step(&pb.Message{
		Type: pb.MsgSnap.Enum(), From: &from, To: &self, Term: &term,
		Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: r.members.confState(), Index: &id.Index, Term: &id.Term}},
	}), r.adoptTerm(term+1))
}

// awaitsState reports whether this member must not lead: the ensemble begins with a state that it has
// not copied yet.
func (r *recovery) awaitsState() bool { return r.copies != 0 && r.lastAppended() == 0 }

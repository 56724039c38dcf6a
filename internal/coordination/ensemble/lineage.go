package ensemble

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// The id of an ensemble is in files, and files get copied: with a cloned machine, or from a backup.
// Raft cannot tell the logs of two such ensembles apart, because both count the same terms and entries.
// So a member remembers the last process of each other member that it has met, and each stream begins
// with the processes that the sender's directory has had. If the one that this member has met is not
// among them, the sender's directory is a copy: an older one, or one that belongs to another ensemble.
// The stream ends before anything else on it counts.

// StartsFrame lists the incarnations of the processes of this member's directory, the present one last.
// A member that has lost its state has had none before.
func (g *greeter) StartsFrame() []byte {
	starts := g.m.log.Starts()
	if g.m.lacksState.Load() {
		starts = starts[len(starts)-1:]
	}
	frame := transport.BeginFrame(nil, transport.FrameStarts)
	for _, incarnation := range starts {
		frame = binary.LittleEndian.AppendUint64(frame, incarnation)
	}
	return transport.EndFrame(frame, 0)
}

func parseStarts(payload []byte) (starts []uint64, err error) {
	if len(payload) == 0 || len(payload)%8 != 0 {
		return nil, io.ErrUnexpectedEOF
	}
	for ; len(payload) > 0; payload = payload[8:] {
		starts = append(starts, binary.LittleEndian.Uint64(payload))
	}
	return starts, nil
}

// meet checks a member's starts, and remembers its present process.
func (m *Member) meet(peer znode.MemberID, starts []uint64) error {
	present, met := starts[len(starts)-1], m.log.Met(uint64(peer))
	if len(starts) > 1 && met > starts[0] && !slices.Contains(starts, met) {
		m.greeter.copies.Store(present, true)
		m.transport.Disconnect(peer)
		return transport.ErrCopiedDirectory
	}
	if met != present {
		m.runAsync(func() {
			if err := m.log.Meet(uint64(peer), present); err != nil {
				m.fail(fmt.Errorf("ensemble: cannot remember member %d: %w", peer, err))
			}
		})
	}
	return nil
}

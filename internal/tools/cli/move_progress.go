package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// measureInterval is how often a wait looks for full disks. The answers list all replicas of the cluster.
const measureInterval = 10 * time.Second

// paceWindow is the time over which the pace of moves is measured. A limit lets them copy in bursts.
const paceWindow = time.Minute

// sample is how many bytes were left to copy at some time.
type sample struct {
	at   time.Time
	left int64
}

// progress waits for moves, and says on stderr how far they are.
type progress struct {
	*session
	partitions, moved int
	bytes, copied     int64 // copied: by the moves that have ended
	printed           time.Time
	samples           []sample  // from the last one before the paceWindow
	stalled           bool      // it has reported that the moves get no closer to their end
	overwrites        bool      // each line replaces the one before
	down              []int32   // the brokers whose absence has been reported
	full              []int32   // the same for full disks
	offline           []string  // the same for replicas that are offline on running brokers
	seenOffline       []string  // at the last look
	leaderless        []string  // the partitions whose lack of a leader has been reported
	measured          time.Time // when it last looked for full disks
}

func newProgress(s *session, moves []balance.Move) *progress {
	p := &progress{session: s, partitions: len(moves), printed: time.Now(), overwrites: tools.IsTerminal(s.err)}
	for _, move := range moves {
		p.bytes += move.Bytes
	}
	return p
}

// await returns when none of the partitions moves any more.
func (p *progress) await(ctx context.Context, moves []balance.Move) error {
	_, _, err := p.awaitAllBut(ctx, moves, 0)
	return err
}

// awaitAllBut returns when at most so many of the partitions still move.
func (p *progress) awaitAllBut(ctx context.Context, moves []balance.Move, left int) (ended, rest []balance.Move, _ error) {
	interval := 30 * time.Second
	if p.overwrites {
		interval = time.Second
	}
	for moves = slices.Clone(moves); ; {
		var running map[cluster.TopicPartition]admin.Partition
		err := p.outlast(ctx, func() (err error) {
			running, err = admin.ListMoves(ctx, p.Client)
			return err
		})
		storage := &admin.Storage{}
		if err == nil && slices.ContainsFunc(moves, func(move balance.Move) bool { return move.Directories != nil }) {
			storage, _ = admin.ReadStorage(ctx, p.Client, partitionsOf(moves)) // a broker that does not answer is waited for
		}
		if err != nil {
			return nil, nil, fmt.Errorf(`%w; the moves continue: see "understudy partition wait"`, err)
		}
		moves = slices.DeleteFunc(moves, func(move balance.Move) bool {
			_, runs := running[move.Of()]
			if runs = runs || storage.Moves(move.Of()) || p.mayRelocate(ctx, &move, storage); !runs {
				p.moved, p.copied, ended = p.moved+1, p.copied+move.Bytes, append(ended, move)
			}
			return !runs
		})
		if len(moves) == 0 {
			return ended, nil, nil
		}
		p.noteStopped(ctx, moves)
		if time.Since(p.measured) >= measureInterval {
			all, _ := admin.ReadStorage(ctx, p.Client, nil) // as far as the brokers answer
			p.noteFull(moves, all)
			p.noteOffline(ctx, moves)
		}
		if p.samples == nil || time.Since(p.printed) >= interval {
			storage, _ = admin.ReadStorage(ctx, p.Client, partitionsOf(moves)) // as far as the brokers answer
			p.print(time.Now(), moves, storage)
		}
		if len(moves) <= left {
			return ended, moves, nil
		}
		if err := untilNextPoll(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// mayRelocate reports whether a replica for which a move names a log directory has not said where it is. A broker that is no
// replica any more is not asked: the move was cancelled or replaced, or its topic was deleted.
func (p *progress) mayRelocate(ctx context.Context, move *balance.Move, storage *admin.Storage) bool {
	silent := slices.DeleteFunc(move.Relocating(), func(id int32) bool { return storage.Directories[id] != nil })
	if len(silent) == 0 {
		return false
	}
	current, err := admin.CurrentAssignment(ctx, p.Client, []string{move.Topic})
	if err != nil {
		return !errors.Is(err, kerr.UnknownTopicOrPartition)
	}
	return slices.ContainsFunc(silent, func(id int32) bool { return slices.Contains(current[move.Of()], id) })
}

// noteStopped says why moves do not end.
func (p *progress) noteStopped(ctx context.Context, moves []balance.Move) {
	var targets []int32
	for _, move := range moves {
		targets = append(targets, move.Copying()...)
	}
	slices.Sort(targets)
	down, unresponsive := p.stopped(ctx, slices.Compact(targets))
	if len(down) > 0 && !slices.Equal(down, p.down) {
		p.end()
		event := "the start"
		if unresponsive {
			event = "an answer"
		}
		p.note(`WARN: moves wait for %s of %s. "understudy partition cancel" takes them back.`, event, admin.BrokerList(down))
	}
	p.down = down
}

// noteFull names the full disks that keep moves from ending.
func (p *progress) noteFull(moves []balance.Move, storage *admin.Storage) {
	var full []int32
	for _, move := range moves {
		_, awaited := storage.FullDisks(&move)
		full = append(full, awaited...)
	}
	slices.Sort(full)
	if full = slices.Compact(full); len(full) > 0 && !slices.Equal(full, p.full) {
		p.end()
		p.note(`WARN: moves wait for room on %s: replicas on a full disk do not get in sync. "understudy doctor" says how to make room, `+
			`and "understudy partition cancel" takes the moves back.`, admin.BrokerList(full))
	}
	p.full, p.measured = full, time.Now()
}

// noteOffline names the replicas of responsive brokers that cannot get in sync, and so keep moves from ending. It takes two
// looks: for a moment, the metadata list a broker that has just started, and its replicas as offline.
func (p *progress) noteOffline(ctx context.Context, moves []balance.Move) {
	state, err := p.Client.Metadata(ctx, partitionsOf(moves).Topics()...)
	if err != nil {
		return
	}
	p.noteLeaderless(ctx, moves, state.Topics)
	var offline []string
	running := state.Brokers.NodeIDs()
	for _, move := range moves {
		for _, id := range state.Topics[move.Topic].Partitions[move.Partition].OfflineReplicas {
			if slices.Contains(move.To, id) && slices.Contains(running, id) && !slices.Contains(p.down, id) {
				offline = append(offline, fmt.Sprintf("%s on broker %d", move.Of(), id))
			}
		}
	}
	slices.Sort(offline)
	before := p.seenOffline
	p.seenOffline = slices.Clone(offline)
	offline = slices.DeleteFunc(offline, func(replica string) bool { return !slices.Contains(before, replica) })
	if len(offline) > 0 && !slices.Equal(offline, p.offline) {
		p.end()
		p.note(`WARN: moves wait for offline replicas: %s. Their log directory has failed, or has a folder of another topic: `+
			`see "understudy doctor". "understudy partition cancel" takes the moves back.`, admin.Some(offline))
	}
	p.offline = offline
}

// noteLeaderless names the moving partitions from which nothing can be copied.
func (p *progress) noteLeaderless(ctx context.Context, moves []balance.Move, topics kadm.TopicDetails) {
	brokers, err := admin.ReadTopicMetadata(ctx, p.Client)
	var names []string
	for _, move := range moves {
		if leader := topics[move.Topic].Partitions[move.Partition].Leader; leader < 0 || err == nil && brokers.Replaced(leader) != nil {
			names = append(names, move.Of().String())
		}
	}
	if len(names) > 0 && !slices.Equal(names, p.leaderless) {
		p.end()
		p.note(`WARN: moves wait for a leader of %s: see "understudy doctor".`, admin.Some(names))
		if err == nil {
			p.warnOfUnresponsive(brokers)
		}
	}
	p.leaderless = names
}

func partitionsOf(moves []balance.Move) (set kadm.TopicsSet) {
	for _, move := range moves {
		set.Add(move.Topic, move.Partition)
	}
	return set
}

// copiedOf returns how much a move has copied, and how much it has to copy in all. That grows as producers write.
func copiedOf(move *balance.Move, storage *admin.Storage) (copied, bytes int64) {
	size := storage.Size(move.Of())
	told := func(id int32) bool { _, found := storage.Replicas[move.Of()][id]; return found }
	if size == 0 || !slices.ContainsFunc(move.From, told) { // only a broker that has the whole partition knows its size
		return min(size, move.Bytes), move.Bytes
	}
	for i, id := range move.To {
		stored, dir := storage.Replicas[move.Of()][id], balance.AnyDirectory
		if move.Directories != nil {
			dir = move.Directories[i]
		}
		switch {
		case stored.Future != "":
			copied, bytes = copied+min(stored.FutureBytes, size), bytes+size
		case !slices.Contains(move.From, id) || stored.Directory == dir:
			copied, bytes = copied+stored.Bytes, bytes+size
		case dir != balance.AnyDirectory:
			bytes += size
		}
	}
	return copied, bytes
}

// timeLeft follows the recent pace. It warns once if nothing else explains why the moves get no closer to their end.
func (p *progress) timeLeft(now sample) string {
	for len(p.samples) > 1 && now.at.Sub(p.samples[1].at) >= paceWindow {
		p.samples = p.samples[1:]
	}
	p.samples = append(p.samples, now)
	elapsed, gained := now.at.Sub(p.samples[0].at), p.samples[0].left-now.left
	switch {
	case len(p.down)+len(p.full)+len(p.offline)+len(p.leaderless) > 0:
		p.samples = []sample{now}
	case gained > 0:
		return (time.Duration(min(elapsed.Seconds()*float64(now.left)/float64(gained), 1e9)) * time.Second).String()
	case elapsed >= paceWindow && !p.stalled:
		p.stalled = true
		p.end()
		p.note(`WARN: the moves have got no closer to their end for a minute. The limit %s: `+
			`repeat the command with a higher --limit. Otherwise see "understudy doctor".`, balance.LimitRule)
	}
	return "unknown"
}

// print says how far all moves are, from those that run. The first call only measures.
func (p *progress) print(now time.Time, moves []balance.Move, storage *admin.Storage) {
	copied, total := p.copied, p.bytes
	for _, move := range moves {
		done, bytes := copiedOf(&move, storage)
		copied, total = copied+done, total+bytes-move.Bytes
	}
	if p.samples == nil {
		p.samples = []sample{{now, total - copied}}
		return
	}
	left := p.timeLeft(sample{now, total - copied})
	line := fmt.Sprintf("Moved: %d of %d partitions, %s of %s; time left: %s", p.moved, p.partitions, bytesText(copied), bytesText(total), left)
	if p.printed = now; p.overwrites {
		fmt.Fprintf(p.err, "\r%-79s", line)
	} else {
		fmt.Fprintln(p.err, line)
	}
}

// end removes the line from a terminal.
func (p *progress) end() {
	if p.overwrites && p.samples != nil {
		fmt.Fprintf(p.err, "\r%79s\r", "")
	}
}

package ensemble

import (
	"errors"
	"fmt"
	"io"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// inbox receives what other members send, on the goroutines of their streams. It is the transport's
// handler.
type inbox struct {
	m *Member
	// frames are those for the raft loop. They come through a channel, not a mailbox: while the
	// loop is behind, the members' streams are not read.
	frames    chan inbound
	receiving sync.Mutex // one snapshot at a time: they are large
}

// inbound is a frame for the raft loop.
type inbound struct {
	from      znode.MemberID
	message   *pb.Message
	forward   *forwarded
	delivered func() // if not nil, called once raft has the message
}

// inboundMax is how many frames wait for the raft loop before the streams are no longer read.
const inboundMax = 1024

// Frame handles a frame of another member's stream.
func (b *inbox) Frame(from znode.MemberID, t transport.FrameType, payload []byte) error {
	in, err := b.open(from, t, payload)
	if err != nil || in == nil {
		return err
	}
	return b.queue(*in)
}

func (b *inbox) queue(in inbound) error {
	select {
	case b.frames <- in:
		return nil
	case <-b.m.stopping:
		return ErrStopped
	}
}

// open decodes a frame and handles it, or returns what the raft loop must receive.
func (b *inbox) open(from znode.MemberID, t transport.FrameType, payload []byte) (*inbound, error) {
	m := b.m
	switch t {
	case transport.FrameRaft:
		message, err := parseRaft(payload, from, m.config.ID)
		if err != nil {
			return nil, err
		}
		if message.GetType() == pb.MsgSnap {
			return nil, errors.New("a MsgSnap outside a snapshot stream")
		}
		return &inbound{from: from, message: message}, nil
	case transport.FrameForward:
		f, err := parseForward(payload, from)
		if err != nil {
			return nil, err
		}
		return &inbound{from: from, forward: &f}, nil
	case transport.FrameRefused:
		term, err := parseRefused(payload)
		if err != nil {
			return nil, err
		}
		m.events.Put(func(l *loop) {
			if term != unheardTerm {
				l.cursor.refused(from, term)
			} else if from == l.leader {
				l.serving.unheard.told(l.now)
			}
		})
		return nil, nil
	case transport.FrameTermAsk:
		incarnation, err := parseTermAsk(payload)
		if err != nil {
			return nil, err
		}
		m.events.Put(func(l *loop) { l.recovery.reportTerm(from, incarnation) })
		return nil, nil
	case transport.FrameTermReport:
		incarnation, answer, err := parseTermReport(payload)
		if err != nil {
			return nil, err
		}
		m.events.Put(func(l *loop) { l.recovery.termReported(from, incarnation, answer) })
		return nil, nil
	case transport.FrameStarts:
		starts, err := parseStarts(payload)
		if err != nil {
			return nil, err
		}
		return nil, m.meet(from, starts)
	case transport.FrameMembers:
		in, err := parseIntroduction(payload, from)
		if err != nil {
			return nil, err
		}
		m.events.Put(func(l *loop) { l.changes.introduced(from, in) })
		return nil, nil
	case transport.FrameOrder:
		o, err := parseOrder(payload)
		if err != nil {
			return nil, err
		}
		m.events.Put(func(l *loop) { l.changes.reconfigs.receive(from, o) })
		return nil, nil
	case transport.FrameTouches:
		touches, err := parseTouches(payload)
		if err != nil {
			return nil, err
		}
		m.sessions.touched(touches)
		return nil, nil
	}
	return nil, fmt.Errorf("unknown frame type %d", t)
}

// Snapshot handles a snapshot stream. The file is checked and durable before raft receives the
// message and decides whether to install it.
func (b *inbox) Snapshot(from znode.MemberID, payload []byte, body io.Reader) error {
	arriving, err := parseSnapshotFrame(payload, from, b.m.config.ID)
	if err != nil {
		return err
	}
	b.receiving.Lock()
	defer b.receiving.Unlock()
	if err := b.m.snapshots.receive(arriving, body); err != nil {
		return err
	}
	delivered := make(chan struct{})
	if err := b.queue(inbound{from: from, message: arriving.message, delivered: func() { close(delivered) }}); err != nil {
		return err
	}
	select {
	case <-delivered:
		return nil
	case <-b.m.stopping:
		return ErrStopped
	}
}

// LinkChanged passes an event on to the raft loop.
func (b *inbox) LinkChanged(e transport.LinkEvent) {
	b.m.events.Put(func(l *loop) { l.linkChanged(e) })
}

// parseRaft decodes a raft message and refuses those that would make raft panic.
func parseRaft(payload []byte, from, self znode.MemberID) (*pb.Message, error) {
	message := new(pb.Message)
	if err := proto.Unmarshal(payload, message); err != nil {
		return nil, err
	}
	if message.GetFrom() != uint64(from) || message.GetTo() != uint64(self) {
		return nil, fmt.Errorf("a raft message from %d to %d came from %d to %d", message.GetFrom(), message.GetTo(), from, self)
	}
	switch message.GetType() {
	case pb.MsgApp, pb.MsgAppResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgSnap,
		pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgTimeoutNow, pb.MsgReadIndex, pb.MsgReadIndexResp:
	default:
		return nil, fmt.Errorf("raft message type %d is not sent between members", message.GetType())
	}
	if n := len(message.GetContext()); message.GetType() == pb.MsgHeartbeatResp && n != 0 && n != 8 {
		return nil, fmt.Errorf("heartbeat response with a context of %d bytes", n)
	}
	if n := len(message.GetEntries()); (message.GetType() == pb.MsgReadIndex || message.GetType() == pb.MsgReadIndexResp) && n != 1 {
		return nil, fmt.Errorf("%s with %d entries", message.GetType(), n)
	}
	for i, e := range message.GetEntries() {
		if message.GetType() == pb.MsgApp && e.GetIndex() != message.GetIndex()+uint64(i)+1 {
			return nil, fmt.Errorf("entry %d at place %d after %d", e.GetIndex(), i, message.GetIndex())
		}
	}
	return message, nil
}

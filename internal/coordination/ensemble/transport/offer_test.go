package transport

import (
	"bytes"
	"net"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/checks/must"
	"understudy/internal/platform/queue"
)

// tightSocket takes a number of bytes at the first offer that exceeds it, and everything at later ones.
type tightSocket struct {
	net.Conn
	room    int
	written []byte
}

func (s *tightSocket) Offer(buffer []byte) int {
	if s.room >= 0 && len(buffer) > s.room {
		buffer, s.room = buffer[:s.room], -1
	} else {
		s.room -= len(buffer)
	}
	s.written = append(s.written, buffer...)
	return len(buffer)
}

func TestNoFrameOvertakesTheRestOfAnother(t *testing.T) {
	var frames []Frame
	var want []byte
	for term := range uint64(3) {
		frame := RaftFrame(&pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: &term})
		encoded, err := frame.Append(want)
		must.NoError(t, err)
		frames, want = append(frames, frame), encoded
	}
	for room := range len(want) + 1 {
		conn := &tightSocket{room: room}
		p := &peer{t: &Transport{}, queue: queue.NewMailbox[Frame]()}
		p.setRoute(route{conn: conn})
		for _, frame := range frames {
			p.send(frame)
		}
		got, queued := conn.written, p.queue.Take()
		for _, frame := range queued {
			var err error
			got, err = frame.Append(got)
			must.NoError(t, err)
		}
		if !bytes.Equal(got, want) || len(conn.written) != room {
			t.Errorf("with room for %d bytes, %d leave immediately, and the stream is\n%x, want\n%x", room, len(conn.written), got, want)
		}
	}
}

package ensemble

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// The payloads of frames that belong to no other part. Package transport has their layouts.

// forwarded is a decoded forward frame. encoded is its batch as it was received. The leader adds
// the time to that and proposes it, without encoding the batch again.
type forwarded struct {
	term    uint64
	batch   znode.Batch
	encoded []byte
}

func appendForward(dst []byte, term uint64, encoded []byte) []byte {
	start := len(dst)
	dst = transport.BeginFrame(dst, transport.FrameForward)
	dst = binary.LittleEndian.AppendUint64(dst, term)
	dst = append(dst, encoded...)
	return transport.EndFrame(dst, start)
}

func parseForward(payload []byte, from znode.MemberID) (forwarded, error) {
	if len(payload) < 8 {
		return forwarded{}, io.ErrUnexpectedEOF
	}
	f := forwarded{term: binary.LittleEndian.Uint64(payload), encoded: payload[8:]}
	var err error
	if f.batch, err = znode.DecodeBatch(f.encoded); err != nil {
		return forwarded{}, err
	}
	if f.batch.Origin != from || len(f.batch.Requests) == 0 {
		return forwarded{}, fmt.Errorf("a forward of %d requests of member %d came from member %d", len(f.batch.Requests), f.batch.Origin, from)
	}
	return f, nil
}

func appendRefused(dst []byte, term uint64) []byte {
	start := len(dst)
	dst = transport.BeginFrame(dst, transport.FrameRefused)
	dst = binary.LittleEndian.AppendUint64(dst, term)
	return transport.EndFrame(dst, start)
}

func parseRefused(payload []byte) (term uint64, err error) {
	if len(payload) != 8 {
		return 0, io.ErrUnexpectedEOF
	}
	return binary.LittleEndian.Uint64(payload), nil
}

// touch is the age of a session's last heartbeat. An age needs no comparison of the members'
// clocks.
type touch struct {
	session jute.SessionID
	age     time.Duration
}

const touchBytes = 12

func appendTouches(dst []byte, touches []touch) []byte {
	start := len(dst)
	dst = transport.BeginFrame(dst, transport.FrameTouches)
	for _, t := range touches {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(t.session))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(min(t.age.Milliseconds(), 1<<32-1)))
	}
	return transport.EndFrame(dst, start)
}

func parseTouches(payload []byte) ([]touch, error) {
	if len(payload)%touchBytes != 0 {
		return nil, io.ErrUnexpectedEOF
	}
	touches := make([]touch, 0, len(payload)/touchBytes)
	for ; len(payload) > 0; payload = payload[touchBytes:] {
		touches = append(touches, touch{
			session: jute.SessionID(binary.LittleEndian.Uint64(payload)),
			age:     time.Duration(binary.LittleEndian.Uint32(payload[8:])) * time.Millisecond,
		})
	}
	return touches, nil
}

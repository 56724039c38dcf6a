package transport

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Members communicate over TCP, with one stream per direction and pair. All integers are
// little-endian.
//
//	hello  = magic "USTDYRFT" | version u16 | purpose u8 | status u8 | from u32 | to u32
//	         | ensemble u64 | members u64 | incarnation u64 | crc u32                  48 bytes
//	frame  = bytes u32 | crc u32 | type u8 | payload            bytes = 1 + len(payload)
//
// The member that dials sends a hello first, and the other one answers with its own. Its status is
// 0, or the reason why it closes the connection. If both send status 129, or both 128, the stream begins
// with a frame of type 8. With 129, there are also frames of types 9 and 10. The high byte of the version is the
// highest version of log entries that the member can apply; 0 means 1. crc is CRC-32C (of a frame: over type and
// payload). Any invalid input closes the connection.
//
// If that byte is not 0 in the hello of the member that dials, it knows frames of type 11, and the other member may write
// its own stream on the same connection: a second hello, which is not answered, and then frames.
//
// The files in parentheses are those of package ensemble.
//
//	type 1 raft      one raftpb.Message
//	type 2 forward   term u64 | znode.Batch      a member's requests, for the leader of term
//	type 3 refused   term u64                    the leader refused a forward: send it again; with 0, it hears nothing
//	type 4 touches   count × (session u64 | age in ms u32)
//	type 5 snapshot  size u64 | ensemble u64 | one raftpb.Message (MsgSnap without data); size
//	                 bytes of the snapshot's file follow, outside the framing, and one byte 1 answers
//	type 6 term ask  incarnation u64             a recovering member asks (recovery.go)
//	type 7 term      incarnation u64 | term u64 | ensemble u64 | state u8
//	                 [ | checksum u64 [ | epoch u64 | last zxid u64 ]]   of a state to begin with
//	                                             the answer, with the incarnation of the asking member
//	type 8 starts    count × (incarnation u64)   of the sender's directory, the present one last
//	type 9 members   JSON: what the sender says of itself and of the members (introduction, changes.go)
//	type 10 order    JSON: a reconfig for the leader, or its refusal (orders.go)
//	type 11 fetch    empty: the receiver is to dial with purpose 4, and then gets a frame of type 5
//
// members is a hash of the members' numbers and roles, and ensemble the id that the ensemble got at its first
// start (0: not yet known). Members of another ensemble are refused. Addresses are not part of the
// hash, as the same member may be known by several. A member with an id sends 0 instead, unless its list has
// both itself and the receiver.
const (
	helloMagic       = "USTDYRFT"
	HelloVersion     = 2
	helloBytes       = 48
	FrameHeaderBytes = 8
	FrameBytesMax    = 64 << 20
)

// FrameType says what the payload of a frame is.
type FrameType uint8

// The types of frames.
const (
	FrameRaft       FrameType = 1
	FrameForward    FrameType = 2
	FrameRefused    FrameType = 3
	FrameTouches    FrameType = 4
	FrameSnapshot   FrameType = 5
	FrameTermAsk    FrameType = 6
	FrameTermReport FrameType = 7
	FrameStarts     FrameType = 8
	FrameMembers    FrameType = 9
	FrameOrder      FrameType = 10
	frameFetch      FrameType = 11
)

// BeginFrame appends the header of a frame. The payload follows, and then EndFrame.
func BeginFrame(dst []byte, t FrameType) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0, byte(t))
}

// EndFrame fills in the header of the frame that began at start.
func EndFrame(dst []byte, start int) []byte {
	body := dst[start+FrameHeaderBytes:]
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(body)))
	binary.LittleEndian.PutUint32(dst[start+4:], crc32.Checksum(body, castagnoli))
	return dst
}

// ReadFrame reads one frame. The payload belongs to the caller. Memory is allocated as the bytes
// arrive, so that an announced length costs nothing.
func ReadFrame(r io.Reader) (FrameType, []byte, error) {
	var header [FrameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	n := binary.LittleEndian.Uint32(header[:])
	if n == 0 || n > FrameBytesMax {
		return 0, nil, fmt.Errorf("frame of %d bytes exceeds the limit of %d", n, FrameBytesMax)
	}
	body, err := readAtMost(r, int(n))
	if err != nil {
		return 0, nil, err
	}
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(header[4:]) {
		return 0, nil, errFrameChecksum
	}
	return FrameType(body[0]), body[1:], nil
}

func readAtMost(r io.Reader, n int) ([]byte, error) {
	const step = 1 << 20
	body := make([]byte, min(n, step))
	read := 0
	for {
		m, err := io.ReadFull(r, body[read:])
		read += m
		if err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		if read == n {
			return body, nil
		}
		body = slices.Grow(body, min(n-read, read))[:read+min(n-read, read)]
	}
}

// Frame is a frame to be sent: an encoded one, or a raft message, which is encoded when it is written.
type Frame struct {
	Message *pb.Message
	encoded []byte
	Kind    FrameType
	bytes   int
}

// RaftFrame carries a message of raft.
func RaftFrame(m *pb.Message) Frame {
	bytes := 64
	for _, e := range m.GetEntries() {
		bytes += len(e.GetData()) + 32
	}
	return Frame{Message: m, Kind: FrameRaft, bytes: bytes}
}

// EncodedFrame carries a frame that EndFrame has finished.
func EncodedFrame(encoded []byte) Frame {
	return Frame{encoded: encoded, Kind: FrameType(encoded[FrameHeaderBytes]), bytes: len(encoded)}
}

// Append encodes the frame.
func (b Frame) Append(dst []byte) ([]byte, error) {
	if b.Message == nil {
		return append(dst, b.encoded...), nil
	}
	start := len(dst)
	dst, err := proto.MarshalOptions{}.MarshalAppend(BeginFrame(dst, FrameRaft), b.Message)
	if err != nil {
		return dst, err
	}
	return EndFrame(dst, start), nil
}

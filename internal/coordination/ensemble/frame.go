package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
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
// with a frame of type 8. With 129, there are also frames of types 9 and 10. The high byte of the version in an
// answer is the highest version of log entries that the member can apply; 0 means 1. crc is CRC-32C (of a frame: over type and
// payload). Any invalid input closes the connection.
//
//	type 1 raft      one raftpb.Message
//	type 2 forward   term u64 | znode.Batch      a member's requests, for the leader of term
//	type 3 refused   term u64                    the leader refused a forward: send it again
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
//
// members is a hash of the members' numbers and roles, and ensemble the id that the ensemble got at its first
// start (0: not yet known). Members of another ensemble are refused. Addresses are not part of the
// hash, as the same member may be known by several.
const (
	helloMagic   = "USTDYRFT"
	helloVersion = 2
	helloBytes   = 48
	frameHeader  = 8
)

type purpose uint8

const (
	purposeStream   purpose = 1
	purposeSnapshot purpose = 2
	purposeWho      purpose = 3 // only to learn which process answers
)

type helloStatus uint8

const (
	helloWelcome       helloStatus = 0
	helloOtherMembers  helloStatus = 1
	helloNotMe         helloStatus = 2
	helloVersionWrong  helloStatus = 3
	helloOtherEnsemble helloStatus = 4
	helloImpostor      helloStatus = 5
	helloOtherHost     helloStatus = 6
	// helloCopiedDirectory: see lineage.go.
	helloCopiedDirectory helloStatus = 7
	helloStarts          helloStatus = 128 // welcome; the sender knows frames of type 8
	helloMembers         helloStatus = 129 // ... and of type 9
)

func (s helloStatus) String() string {
	switch s {
	case helloWelcome:
		return "welcome"
	case helloOtherMembers:
		return "it belongs to an ensemble of other members; compare the server.N lines"
	case helloNotMe:
		return "another member answers at that address; compare the server.N lines"
	case helloVersionWrong:
		return "it speaks another version of the members' protocol"
	case helloOtherEnsemble:
		return "the two data directories belong to different ensembles; compare the server.N lines. If they are right: " + hintChooseState +
			". A member that is to join an ensemble that serves clients only needs new-ensemble copy"
	case helloImpostor:
		return "another process with the same number answers at that member's address; compare myid and the server.N lines"
	case helloCopiedDirectory:
		return "one of the two members has a copied data directory: an older one, or that of a cloned ensemble. Start that member with an empty one that has only myid, and it copies the others' state; for a clone, see understudy coordinator new-ensemble --help"
	case helloOtherHost:
		return "its certificate is for another host than its server.N line, or neither zoo.cfg nor a reconfig has named it yet"
	}
	return fmt.Sprintf("unknown status %d", uint8(s))
}

type hello struct {
	version     uint16
	purpose     purpose
	status      helloStatus
	from, to    znode.MemberID
	ensemble    uint64
	members     uint64
	incarnation uint64
	entries     byte // in an answer: the highest version of log entries that the member can apply
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	errGarbage       = errors.New("not the members' protocol")
	errFrameChecksum = errors.New("frame checksum does not match")
)

func (h hello) append(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, helloMagic...)
	dst = binary.LittleEndian.AppendUint16(dst, h.version|uint16(h.entries)<<8)
	dst = append(dst, byte(h.purpose), byte(h.status))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(h.from))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(h.to))
	dst = binary.LittleEndian.AppendUint64(dst, h.ensemble)
	dst = binary.LittleEndian.AppendUint64(dst, h.members)
	dst = binary.LittleEndian.AppendUint64(dst, h.incarnation)
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

func parseHello(data []byte) (hello, error) {
	if len(data) != helloBytes || string(data[:8]) != helloMagic {
		return hello{}, errGarbage
	}
	if crc32.Checksum(data[:helloBytes-4], castagnoli) != binary.LittleEndian.Uint32(data[helloBytes-4:]) {
		return hello{}, errFrameChecksum
	}
	return hello{
		version:     uint16(data[8]),
		entries:     data[9],
		purpose:     purpose(data[10]),
		status:      helloStatus(data[11]),
		from:        znode.MemberID(binary.LittleEndian.Uint32(data[12:])),
		to:          znode.MemberID(binary.LittleEndian.Uint32(data[16:])),
		ensemble:    binary.LittleEndian.Uint64(data[20:]),
		members:     binary.LittleEndian.Uint64(data[28:]),
		incarnation: binary.LittleEndian.Uint64(data[36:]),
	}, nil
}

func readHello(r io.Reader) (hello, error) {
	var data [helloBytes]byte
	if _, err := io.ReadFull(r, data[:]); err != nil {
		return hello{}, err
	}
	return parseHello(data[:])
}

type frameType uint8

const (
	frameRaft       frameType = 1
	frameForward    frameType = 2
	frameRefused    frameType = 3
	frameTouches    frameType = 4
	frameSnapshot   frameType = 5
	frameTermAsk    frameType = 6
	frameTermReport frameType = 7
	frameStarts     frameType = 8
	frameMembers    frameType = 9
	frameOrder      frameType = 10
)

func beginFrame(dst []byte, t frameType) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0, byte(t))
}

// endFrame fills in the header of the frame that began at start.
func endFrame(dst []byte, start int) []byte {
	body := dst[start+frameHeader:]
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(body)))
	binary.LittleEndian.PutUint32(dst[start+4:], crc32.Checksum(body, castagnoli))
	return dst
}

// readFrame reads one frame. The payload belongs to the caller. Memory is allocated as the bytes
// arrive, so that an announced length costs nothing.
func readFrame(r io.Reader) (frameType, []byte, error) {
	var header [frameHeader]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	n := binary.LittleEndian.Uint32(header[:])
	if n == 0 || n > frameBytesMax {
		return 0, nil, fmt.Errorf("frame of %d bytes exceeds the limit of %d", n, frameBytesMax)
	}
	body, err := readAtMost(r, int(n))
	if err != nil {
		return 0, nil, err
	}
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(header[4:]) {
		return 0, nil, errFrameChecksum
	}
	return frameType(body[0]), body[1:], nil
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

// forwarded is a decoded forward frame. encoded is its batch as it was received. The leader adds
// the time to that and proposes it, without encoding the batch again.
type forwarded struct {
	term    uint64
	batch   znode.Batch
	encoded []byte
}

func appendForward(dst []byte, term uint64, encoded []byte) []byte {
	start := len(dst)
	dst = beginFrame(dst, frameForward)
	dst = binary.LittleEndian.AppendUint64(dst, term)
	dst = append(dst, encoded...)
	return endFrame(dst, start)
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
	dst = beginFrame(dst, frameRefused)
	dst = binary.LittleEndian.AppendUint64(dst, term)
	return endFrame(dst, start)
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
	dst = beginFrame(dst, frameTouches)
	for _, t := range touches {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(t.session))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(min(t.age.Milliseconds(), 1<<32-1)))
	}
	return endFrame(dst, start)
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

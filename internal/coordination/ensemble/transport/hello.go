package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"understudy/internal/coordination/znode"
)

// Purpose is why a member connects.
type Purpose uint8

// The purposes.
const (
	PurposeStream   Purpose = 1
	PurposeSnapshot Purpose = 2
	PurposeWho      Purpose = 3 // only to learn which process answers
	PurposeFetch    Purpose = 4 // to receive a snapshot
)

// HelloStatus says whether a member accepts a hello, or why not.
type HelloStatus uint8

// The statuses.
const (
	HelloWelcome       HelloStatus = 0
	HelloOtherMembers  HelloStatus = 1
	HelloNotMe         HelloStatus = 2
	HelloVersionWrong  HelloStatus = 3
	HelloOtherEnsemble HelloStatus = 4
	HelloImpostor      HelloStatus = 5
	helloOtherHost     HelloStatus = 6
	// HelloCopiedDirectory: see lineage.go in package ensemble.
	HelloCopiedDirectory HelloStatus = 7
	helloStarts          HelloStatus = 128 // welcome; the sender knows frames of type 8
	HelloMembers         HelloStatus = 129 // ... and of type 9
)

func (s HelloStatus) String() string {
	switch s {
	case HelloWelcome:
		return "welcome"
	case HelloOtherMembers:
		return "it belongs to an ensemble of other members; compare the server.N lines"
	case HelloNotMe:
		return "another member answers at that address; compare the server.N lines"
	case HelloVersionWrong:
		return "it speaks another version of the members' protocol"
	case HelloOtherEnsemble:
		return "the two data directories belong to different ensembles; compare the server.N lines. If they are right: " + HintChooseState +
			". A member that is to join an ensemble that serves clients only needs new-ensemble copy"
	case HelloImpostor:
		return "another process with the same number answers at that member's address; compare myid and the server.N lines"
	case HelloCopiedDirectory:
		return "one of the two members has a copied data directory: an older one, or that of a cloned ensemble. Start that " +
			"member with an empty one that has only myid, and it copies the others' state; for a clone, see understudy " +
			"coordinator new-ensemble --help"
	case helloOtherHost:
		return "its certificate is for another host than its server.N line, or neither zoo.cfg nor a reconfig has named it yet"
	}
	return fmt.Sprintf("unknown status %d", uint8(s))
}

// Hello begins each connection, in both directions.
type Hello struct {
	Version     uint16
	Purpose     Purpose
	Status      HelloStatus
	From, To    znode.MemberID
	Ensemble    uint64
	Members     uint64
	Incarnation uint64
	Entries     byte // the highest version of log entries that the member can apply
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	errGarbage       = errors.New("not the members' protocol")
	errFrameChecksum = errors.New("frame checksum does not match")
)

// Append encodes the hello.
func (h Hello) Append(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, helloMagic...)
	dst = binary.LittleEndian.AppendUint16(dst, h.Version|uint16(h.Entries)<<8)
	dst = append(dst, byte(h.Purpose), byte(h.Status))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(h.From))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(h.To))
	dst = binary.LittleEndian.AppendUint64(dst, h.Ensemble)
	dst = binary.LittleEndian.AppendUint64(dst, h.Members)
	dst = binary.LittleEndian.AppendUint64(dst, h.Incarnation)
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

// ParseHello decodes a hello, and checks its checksum.
func ParseHello(data []byte) (Hello, error) {
	if len(data) != helloBytes || string(data[:8]) != helloMagic {
		return Hello{}, errGarbage
	}
	if crc32.Checksum(data[:helloBytes-4], castagnoli) != binary.LittleEndian.Uint32(data[helloBytes-4:]) {
		return Hello{}, errFrameChecksum
	}
	return Hello{
		Version:     uint16(data[8]),
		Entries:     data[9],
		Purpose:     Purpose(data[10]),
		Status:      HelloStatus(data[11]),
		From:        znode.MemberID(binary.LittleEndian.Uint32(data[12:])),
		To:          znode.MemberID(binary.LittleEndian.Uint32(data[16:])),
		Ensemble:    binary.LittleEndian.Uint64(data[20:]),
		Members:     binary.LittleEndian.Uint64(data[28:]),
		Incarnation: binary.LittleEndian.Uint64(data[36:]),
	}, nil
}

// ReadHello reads and decodes a hello.
func ReadHello(r io.Reader) (Hello, error) {
	var data [helloBytes]byte
	if _, err := io.ReadFull(r, data[:]); err != nil {
		return Hello{}, err
	}
	return ParseHello(data[:])
}

// HintChooseState is the way on for members of two ensembles that are to be one.
const HintChooseState = "to make them one ensemble, stop all members, give all the same server.N lines, " +
	"run understudy coordinator new-ensemble keep on the one whose data counts and new-ensemble copy on each other one, and start them"

// ErrCopiedDirectory is why the stream of a member with a copied directory ends.
var ErrCopiedDirectory = errors.New(HelloCopiedDirectory.String())

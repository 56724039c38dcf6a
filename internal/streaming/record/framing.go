package record

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// checkFraming refuses compressed data that our libraries read and Kafka's Java consumer does not.
func (c Codec) checkFraming(src []byte) error {
	switch c {
	case Snappy:
		return checkSnappyFraming(src)
	case LZ4:
		return checkLZ4Framing(src)
	}
	return nil
}

func checkSnappyFraming(src []byte) error {
	switch {
	case bytes.HasPrefix(src, []byte("\xff\x06\x00\x00sNaPpY")):
		return errors.New("they have snappy's stream format; Kafka's is a plain block, or the framing of snappy-java")
	case bytes.HasPrefix(src, xerialMagic) && len(src) >= xerialHeaderSize && int32(binary.BigEndian.Uint32(src[len(xerialMagic):])) < 1:
		return errors.New("the version in the header of snappy-java is below 1")
	}
	return nil
}

// An LZ4 frame, with integers in little endian:
//
//	uint32 magic, uint8 flags, uint8 largest block, [uint64 content size], uint8 checksum,
//	blocks: uint32 length (highest bit: not compressed), data, [uint32 checksum],
//	uint32 0, [uint32 checksum of the content]
const (
	lz4Magic = 0x184d2204

	lz4Version         = 0x40
	lz4Independent     = 0x20
	lz4BlockChecksum   = 0x10
	lz4ContentSize     = 0x08
	lz4ContentChecksum = 0x04

	lz4LargestBlock = 0x70
	lz4Stored       = 1 << 31
)

// checkLZ4Framing accepts a single frame of independent blocks, as Lz4BlockInputStream does. That
// class takes an empty block for the end.
func checkLZ4Framing(src []byte) error {
	if len(src) < 7 || binary.LittleEndian.Uint32(src) != lz4Magic {
		return errors.New("they are no LZ4 frame")
	}
	flags := src[4]
	switch {
	case flags&lz4Independent == 0:
		return errors.New("the blocks of the frame are linked; Kafka needs independent blocks")
	case flags&^(lz4Independent|lz4BlockChecksum|lz4ContentSize|lz4ContentChecksum) != lz4Version || src[5]&^lz4LargestBlock != 0:
		return errors.New("the frame has a dictionary, an unknown version or reserved bits")
	}
	optional := func(flag byte, bytes int64) int64 {
		if flags&flag == 0 {
			return 0
		}
		return bytes
	}
	ended := false
	for at := 7 + optional(lz4ContentSize, 8); at+4 <= int64(len(src)); {
		length := binary.LittleEndian.Uint32(src[at:])
		switch {
		case length == 0 && at+4+optional(lz4ContentChecksum, 4) == int64(len(src)):
			return nil
		case length == 0, ended && length != lz4Stored:
			return errors.New("the frame does not end with the batch")
		}
		ended = length == lz4Stored
		at += 4 + int64(length&^lz4Stored) + optional(lz4BlockChecksum, 4)
	}
	return errors.New("the frame has no end")
}

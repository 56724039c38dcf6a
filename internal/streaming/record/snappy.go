package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/s2"
)

// Snappy comes in the framing of the xerial library:
//
//	magic 82 'S' 'N' 'A' 'P' 'P' 'Y' 00, int32 version 1, int32 compatible version 1,
//	then blocks: int32 length, raw snappy block
//
// Some clients send one raw block without the framing.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

var xerialHeader = append(xerialMagic[:8:8], 0, 0, 0, 1, 0, 0, 0, 1)

const (
	xerialHeaderSize = 16
	xerialBlockSize  = 32 << 10 // of input; what snappy-java uses
)

var errXerialBlock = errors.New("block length does not fit")

func decompressSnappy(dst, src []byte, limit int, strict bool) ([]byte, error) {
	if !bytes.HasPrefix(src, xerialMagic) {
		return appendSnappyBlock(dst, src, limit, strict)
	}
	if len(src) < xerialHeaderSize {
		return dst, errXerialBlock
	}
	for start := len(dst); ; {
		block, rest, err := cutSnappyBlock(src)
		if err == nil && block == nil {
			return dst, nil
		}
		if err == nil {
			dst, err = appendSnappyBlock(dst, block, limit-(len(dst)-start), strict)
		}
		if err != nil {
			return dst[:start], err
		}
		src = rest
	}
}

// cutSnappyBlock returns the next block of framed data; nil at the end.
func cutSnappyBlock(src []byte) (block, rest []byte, err error) {
	// A concatenation of streams repeats the header (SnappyInputStream accepts it).
	for bytes.HasPrefix(src, xerialMagic) && len(src) >= xerialHeaderSize {
		src = src[xerialHeaderSize:]
	}
	switch {
	case len(src) == 0:
		return nil, nil, nil
	case len(src) < 4 || uint64(binary.BigEndian.Uint32(src)) > uint64(len(src)-4):
		return nil, nil, errXerialBlock
	}
	end := 4 + int(binary.BigEndian.Uint32(src))
	return src[4:end], src[end:], nil
}

// snappyReader decompresses one block at a time.
type snappyReader struct {
	rest, block []byte // compressed, and decompressed but not read
	limit       int    // of a block
	strict      bool
}

func (r *snappyReader) Read(p []byte) (int, error) {
	for len(r.block) == 0 {
		block, rest, err := r.rest, []byte(nil), error(nil)
		if bytes.HasPrefix(block, xerialMagic) || r.block != nil {
			block, rest, err = cutSnappyBlock(block)
		}
		if err == nil && block == nil {
			return 0, io.EOF
		}
		if err == nil {
			r.block, err = appendSnappyBlock(r.block[:0], block, r.limit, r.strict)
		}
		if err != nil {
			return 0, err
		}
		r.rest = rest
	}
	n := copy(p, r.block)
	r.block = r.block[n:]
	return n, nil
}

func appendSnappyBlock(dst, block []byte, limit int, strict bool) ([]byte, error) {
	size, err := snappy.DecodedLen(block)
	if err != nil {
		return dst, err
	}
	if size > limit {
		return dst, tooLarge(limit)
	}
	// A snappy copy element of 2 or more bytes expands to at most 64 bytes. So a block that claims
	// to expand to much more is refused before any memory is allocated.
	if size > 64*len(block) {
		return dst, snappy.ErrCorrupt
	}
	start := len(dst)
	dst = slices.Grow(dst, size)
	decode := s2.Decode
	if strict {
		decode = snappy.Decode // twice as fast as the strict decoder next to s2
	}
	if _, err := decode(dst[start:start+size], block); err != nil {
		return dst[:start], err
	}
	return dst[:start+size], nil
}

// snappyWriter writes blocks. The header precedes them.
type snappyWriter struct{ *appendWriter }

func (w snappyWriter) Write(src []byte) (int, error) {
	for rest := src; len(rest) > 0; {
		chunk := rest[:min(len(rest), xerialBlockSize)]
		rest = rest[len(chunk):]
		block := s2.EncodeSnappy(nil, chunk)
		w.data = binary.BigEndian.AppendUint32(w.data, uint32(len(block)))
		w.data = append(w.data, block...)
	}
	return len(src), nil
}

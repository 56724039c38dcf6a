package controller

import (
	"encoding/binary"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sharedEncoding returns the encoding of UpdateMetadata requests that differ only in the broker epoch. The first channel
// that sends one of them makes it, so the controller's goroutine does not.
type sharedEncoding func() []byte

func shareEncoding(request *kmsg.UpdateMetadataRequest) sharedEncoding {
	return sync.OnceValue(func() []byte { return request.AppendTo(nil) })
}

// brokerEpochAt is where updateMetadataVersion has that field:
//
//	controllerID int32 | isKRaft bool | controllerEpoch int32 | brokerEpoch int64 | …
const brokerEpochAt = 9

// sharedMetadata has its request as a value, because the connection to an older broker lowers the version of a shallow copy.
type sharedMetadata struct {
	kmsg.UpdateMetadataRequest
	encoding sharedEncoding
}

func (r *sharedMetadata) AppendTo(dst []byte) []byte {
	if r.Version != updateMetadataVersion {
		return r.UpdateMetadataRequest.AppendTo(dst)
	}
	start := len(dst)
	dst = append(dst, r.encoding()...)
	binary.BigEndian.PutUint64(dst[start+brokerEpochAt:], uint64(r.BrokerEpoch))
	return dst
}

// forChannel returns the request in the form that is cheapest to encode.
func (s *Send) forChannel() kmsg.Request {
	if s.encoding == nil {
		return s.Request
	}
	return &sharedMetadata{*s.Request.(*kmsg.UpdateMetadataRequest), s.encoding}
}

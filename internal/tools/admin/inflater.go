package admin

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/record"
)

const (
	// What a batch may become: in a command, as much as our brokers accept. The console can be part of a broker.
	commandBatchBytesMax = 256 << 20
	consoleBatchBytesMax = 32 << 20
	// decodedBytesMax is the largest key or value to which the console applies a schema. Two bytes can become an object.
	decodedBytesMax = 1 << 20

	// The structures of kgo, about.
	recordBytes = 200
	headerBytes = 40
)

var errTooLargeToDecode = errors.New("more than 1 MiB is not decoded here: use understudy consume")

// errNoRoom leaves a batch for the next fetch. kgo repeats that silently, because the code is retriable.
var errNoRoom = fmt.Errorf("other batches of the response have taken the memory: %w", kerr.RequestTimedOut)

// inflater bounds what kgo makes of a fetch response. A few bytes can expand to any size, and then to structures of
// thirty times that size.
type inflater struct {
	batchMax int          // for the bytes of a batch, and for its structures
	used     atomic.Int64 // by the batches of this response
}

// boundedInflation returns the options that give a client an inflater.
func boundedInflation(batchMax int) []kgo.Opt {
	i := &inflater{batchMax: batchMax}
	return []kgo.Opt{kgo.WithDecompressor(i), kgo.WithHooks(i)}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (i *inflater) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		i.used.Store(0)
	}
}

// Decompress implements kgo.Decompressor.
func (i *inflater) Decompress(data []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if i.used.Load() > int64(i.batchMax/2) {
		return nil, errNoRoom
	}
	inflated, err := record.Codec(codec).Decompress(nil, data, i.batchMax)
	if err != nil && !errors.Is(err, kerr.InvalidRecord) {
		return nil, errors.New(err.Error()) // without its code: CORRUPT_MESSAGE is retriable
	}
	records, headers := record.Census(inflated)
	structures := int64(records)*recordBytes + int64(headers)*headerBytes
	if err != nil || structures > int64(i.batchMax) {
		return nil, kgo.ErrMaxDecompress
	}
	i.used.Add(int64(cap(inflated)) + structures)
	return inflated, nil
}

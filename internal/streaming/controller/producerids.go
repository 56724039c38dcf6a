package controller

import (
	"errors"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// producerIDs assigns blocks of producer ids to brokers.
type producerIDs struct{ shared }

const allocationAttempts = 100

// onRequest assigns the next block. The write depends on the znode's version.
func (p *producerIDs) onRequest(request *kmsg.AllocateProducerIDsRequest) {
	response := request.ResponseKind().(*kmsg.AllocateProducerIDsResponse)
	b := p.brokers[cluster.BrokerID(request.BrokerID)]
	switch {
	case b == nil:
		response.ErrorCode = kerr.BrokerIDNotRegistered.Code
	case int64(b.Epoch) != request.BrokerEpoch:
		response.ErrorCode = kerr.StaleBrokerEpoch.Code
	}
	if response.ErrorCode != 0 {
		p.reply(response)
		return
	}
	p.allocate(b.ID, 0, func(start int64, err error) {
		if err != nil {
			p.log(slog.LevelError, "cannot allocate producer ids", "error", err)
			response.ErrorCode = refusal.Code(err)
		} else {
			response.ProducerIDStart = start
			response.ProducerIDLen = registry.ProducerIDBlockSize
		}
		p.reply(response)
	})
}

func (p *producerIDs) allocate(broker cluster.BrokerID, attempt int, done func(int64, error)) {
	if attempt == allocationAttempts {
		done(0, errors.New("too many conflicts on "+registry.PathProducerIDBlock))
		return
	}
	p.execute([]registry.Op{{Kind: registry.OpGet, Path: registry.PathProducerIDBlock}}, func(results []registry.OpResult) {
		if errors.Is(results[0].Err, registry.ErrNoNode) {
			p.executeIgnoring([]registry.Op{{Kind: registry.OpCreate, Path: registry.PathProducerIDBlock}}, func() { p.allocate(broker, attempt+1, done) })
			return
		}
		start, write, err := registry.NextProducerIDBlock(broker, &results[0], p.now)
		if err != nil {
			done(0, err)
			return
		}
		p.execute([]registry.Op{write}, func(results []registry.OpResult) {
			if results[0].Err != nil {
				// Another controller took this block, or the response to the write was lost. The
				// block is skipped, so that no id is used twice.
				p.allocate(broker, attempt+1, done)
				return
			}
			done(start, nil)
		})
	})
}

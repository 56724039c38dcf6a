package ensemble

import (
	"log/slog"
	"time"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/metric"
)

// proposer adds entries to raft's log while this member leads: its own requests, those that other
// members forward, and the decisions of the leader itself.
type proposer struct {
	*consensus
	logger  *slog.Logger
	carrier carrier
	wall    func(now time.Time) time.Time

	proposed map[znode.MemberID]proposedUpTo // in this term, by origin
	namedIn  uint64                          // the term in which this leader proposed the ensemble's id

	count uint64 // of requests that were proposed
	sizes metric.Sizes
}

// proposedUpTo is the last sequence of an origin's incarnation that this leader has proposed in its
// term. Within the term no proposal is lost, so none is proposed again, even if the origin sends it
// again.
type proposedUpTo struct{ incarnation, last uint64 }

// stamp returns the time of the next entry. It follows the clock back, so that a wrong time ends with its correction.
func (p *proposer) stamp() int64 { return p.wall(p.now).UnixMilli() }

// propose stamps the leader's time into an encoded batch and proposes it.
func (p *proposer) propose(encoded []byte, requests []znode.Request) bool {
	znode.StampTime(encoded, p.stamp())
	if err := p.node.Propose(encoded); err != nil {
		return false
	}
	p.count += uint64(len(requests))
	p.sizes.Add(len(encoded))
	return true
}

// proposeForwarded proposes the requests of another member, except those that are proposed already.
func (p *proposer) proposeForwarded(from znode.MemberID, f *forwarded) {
	batch, encoded := &f.batch, f.encoded
	known, ok := p.proposed[from]
	if !ok || known.incarnation != batch.Incarnation {
		known = proposedUpTo{incarnation: batch.Incarnation, last: batch.FirstSequence - 1}
	}
	last := batch.FirstSequence + uint64(len(batch.Requests)) - 1
	switch {
	case !p.leads() || f.term != p.term || batch.FirstSequence > known.last+1:
		p.refuse(from, f.term)
		return
	case last <= known.last:
		return
	case batch.FirstSequence <= known.last:
		batch.Requests = batch.Requests[known.last+1-batch.FirstSequence:]
		batch.FirstSequence = known.last + 1
		encoded = batch.Append(nil)
	}
	if !p.propose(encoded, batch.Requests) {
		p.refuse(from, f.term)
		return
	}
	known.last = last
	p.proposed[from] = known
}

// refuse makes a member send its requests again.
func (p *proposer) refuse(to znode.MemberID, term uint64) {
	p.carrier.Send(to, transport.EncodedFrame(appendRefused(nil, term)))
}

// proposeDecisions proposes what this leader decided itself: to expire sessions, and to delete
// containers. Such a batch has no origin and is never forwarded, because another leader decides for
// itself.
func (p *proposer) proposeDecisions(term uint64, requests []znode.Request) {
	if !p.leads() || p.term != term {
		return
	}
	for len(requests) > 0 {
		n := min(len(requests), batchRequestsMax)
		batch := znode.Batch{Requests: requests[:n]}
		if !p.propose(batch.Append(nil), nil) {
			return // the clock decides again
		}
		requests = requests[n:]
	}
}

// nameEnsemble gives the ensemble its id, once in its life. The id is an entry of the log: a batch
// without origin and requests, which changes no tree. A leader proposes one only after it has
// applied an entry of its own term, and with it everything that an earlier leader had proposed.
func (p *proposer) nameEnsemble() {
	named := p.log.Ensemble() > wal.UnnamedEnsemble || p.namedIn == p.term
	if !p.leads() || p.members.alone() || named || p.applier.term.Load() < p.term {
		return
	}
	id := ensembleID(p.random.Uint64(), p.applier.imported.Load())
	if p.propose((&znode.Batch{Incarnation: id}).Append(nil), nil) {
		p.namedIn = p.term
		p.logger.Info("the ensemble gets its id", "ensemble", id)
	}
}

// ensembleOf is the id in an entry that names the ensemble, 0 in all others.
func ensembleOf(b *znode.Batch) uint64 {
	if b.Origin != 0 || len(b.Requests) > 0 {
		return 0
	}
	return b.Incarnation
}

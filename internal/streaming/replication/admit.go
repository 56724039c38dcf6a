package replication

import (
	"slices"
	"sync/atomic"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// This file gathers the facts from which package admission decides. It decides nothing itself.

// verdictCounts has a counter for each rule. The map never changes.
type verdictCounts map[*admission.Rule]*atomic.Int64

func newVerdictCounts() verdictCounts {
	counts := verdictCounts{}
	for _, rule := range admission.Rules() {
		counts[rule] = new(atomic.Int64)
	}
	return counts
}

// count returns its argument.
func (c verdictCounts) count(verdict admission.Verdict) admission.Verdict {
	if verdict.Rule != nil {
		c[verdict.Rule].Add(1)
	}
	return verdict
}

// HeldBy returns how many appends a rule has delayed or refused.
func (m *Manager) HeldBy(rule *admission.Rule) int64 { return m.verdicts[rule].Load() }

func (op *appendOp) asked() admission.Request {
	request := admission.Request{Acks: op.request.Acks, Writer: admission.Broker}
	switch op.request.Origin {
	case commitlog.Client:
		request.Writer = admission.Client
	case commitlog.Standby:
		request.Writer = admission.Copy
	}
	return request
}

// arrive returns a verdict without a wait. It takes no lock of the partition.
func (op *appendOp) arrive(h *hosted) admission.Verdict {
	m := op.m
	for {
		facts := admission.Arriving{
			Request: op.asked(), DiskFailed: h.log.Failed() != nil, Standing: m.Standing(), StandsAside: m.StandsAside(h.tp),
			Ending: m.ending.Load(),
		}
		facts.RightReturns = m.right.returning(h) // first: a right that returns in between must not seem lost
		facts.HasRight = m.right.granted(h)
		verdict := m.verdicts.count(admission.Arrive(facts))
		if verdict.Wait == 0 {
			return verdict
		}
		m.right.await(h)
	}
}

func (op *appendOp) writingLocked(part int, h *hosted, noRoom bool) admission.Writing {
	r, now := h.replica, op.m.now()
	facts := admission.Writing{
		Request: op.asked(), Deleted: h.stopped, DiskFailed: h.log.Failed() != nil,
		Idempotent: op.request.Parts[part].Sequenced != nil, Leads: r.IsLeader(), Restoring: h.held.Load(), Draining: r.Draining(now),
		Closed: op.m.closed.Load(), InEpoch: op.request.Parts[part].InEpoch == r.LeaderEpoch(),
		FollowersFull: noRoom, EnoughReplicas: r.EnoughReplicas(h.minISR), AwaitsSilent: r.AwaitsEligible(h.minISR, now),
		HasEligible: r.HasEligible(), Status: op.m.standing.status.Load(),
	}
	if facts.Closed {
		facts.Copied = cluster.RulesOf(h.tp.Topic).Copied()
	}
	return facts
}

// confirmLocked decides whether stored records with acks=1 may be acknowledged. If some are overdue, the ticker begins to
// watch the followers' lag.
func (h *hosted) confirmLocked(d doubt) admission.Verdict {
	m, r := h.m, h.replica
	status, now := m.standing.status.Load(), m.now()
	overdue := r.Age(now, admission.ConfirmationLimit(status))
	if overdue && status.Lease > 0 {
		h.sampleLagSoonLocked()
	}
	facts := admission.Confirming{
		Status: status, SilenceMax: m.config.ConfirmationWaitMax, InDoubt: d.lasts, AfterDoubt: d.unsettled(h),
		EnoughReplicas: r.EnoughReplicas(h.minISR), HasEligible: r.HasEligible(), Ahead: r.Ahead(), Outruns: overdue && r.Outruns(),
	}
	for _, id := range r.MaximalISR() {
		if id != m.config.Self {
			facts.Followers.Add(m.activity.unconfirmedFor(id, now), !m.silent(id), !slices.Contains(status.Silent, id))
		}
	}
	return admission.Confirm(facts)
}

func (op *appendOp) answering(h *hosted) admission.Answering {
	right := &op.m.right
	right.detectPause()
	// A move closes the log of a replica. The answer to its committed records may have waited for other partitions until then.
	facts := admission.Answering{Request: op.asked(), DiskFailed: h.log.Failed() != nil && !h.isStopped()}
	facts.RightReturns = right.confirming() // first, as in arrive
	facts.HasRight = right.granted(h)
	return facts
}

func (h *hosted) isStopped() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stopped
}

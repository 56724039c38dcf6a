package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Apache's broker learns only from the controller that it was replaced. If other brokers cannot reach it and clients
// can, it would acknowledge records with acks=1 that are lost, and give old offsets to its groups. So a silent one leads
// until its session ends. It may also have lost power, and the end of its log. So no ISR shrinks to it before it
// has answered (shrink.go), and after its restart the member with the longest log leads (package inquiry).

// keepsLeading reports whether a replica leads, is only unresponsive, and must not be replaced for that.
func (m *model) keepsLeading(p *partition, id cluster.BrokerID) bool {
	b := m.brokers[id]
	if id != p.state.Leader || b == nil || b.unresponsive == nil {
		return false
	}
	mustStay := b.unresponsive.KeepsLeaders || p.staysAhead()
	ends := b.shuttingDown || b.refusing
	if !mustStay || ends {
		return false
	}
	return !m.logFailed(id, p.tp) && !m.bounced(p, id)
}

// mayMissElection reports whether the leader is Apache's, and a witness does not hear it.
func (m *model) mayMissElection(p *partition) bool {
	leader := p.state.Leader
	return m.keepsLeading(p, leader) || (m.isApaches(leader) && m.health.Links.Reporters(leader) > 0)
}

func (m *model) isApaches(id cluster.BrokerID) bool { return m.registered(id) && !m.brokers[id].Ours }

// alterPartitionRefusals is the first version of AlterPartition whose senders expect a member to be refused (KIP-841).
const alterPartitionRefusals = 2

// answerOldLeader replaces the errors that Apache's leaders do not know before 3.3. Their change would stay pending,
// and acks=all would wait for the refused member, until the next leader epoch (Partition.handleAlterIsrResponse). But
// they adopt the ISR of any successful answer, and repeat a request that has failed as a whole.
func answerOldLeader(response *kmsg.AlterPartitionResponse, answer *kmsg.AlterPartitionResponseTopicPartition, o outcome) {
	switch answer.ErrorCode {
	case kerr.OperationNotAttempted.Code:
		answer.ErrorCode = 0
		answerState(answer, &o.p.state)
	case kerr.NotController.Code, kerr.UnknownServerError.Code:
		response.ErrorCode = answer.ErrorCode
	}
}

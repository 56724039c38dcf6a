package api

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/wire"
)

// Standby is the broker's part of package standby.
type Standby interface {
	Role() plan.Role
	Mirrors() bool
	TakingOver() bool
	Promotion() cluster.LeaderEpoch
	Perform(order *plan.Order, done func(*plan.Answer))
}

func (n *node) takeover() replication.Takeover {
	return replication.Takeover{Following: n.standby.Role().IsStandby(), Promotion: n.standby.Promotion()}
}

// errStandby refuses changes that would make a cluster differ from its source. admission.ErrClosed refuses records.
var errStandby = refusal.New(kerr.PolicyViolation, `This cluster is a standby, or fenced. Make the change at the active one; see "understudy standby status".`)

// mayChange returns errStandby for a topic that follows a source.
func (n *node) mayChange(topic string) error {
	if n.standby.Role() != plan.Active && cluster.RulesOf(topic).Copied() {
		return errStandby
	}
	return nil
}

// mayConfigure refuses a change of a topic's settings that its source would undo.
func (n *node) mayConfigure(topic string, old, next map[string]string) error {
	for _, key := range slices.Concat(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(next))) { // any order: one error
		if old[key] != next[key] && !plan.IsLocal(key) && n.standby.Mirrors() {
			return n.mayChange(topic)
		}
	}
	return nil
}

// unlessFenced makes a fenced broker look like a closed port. A client that got answers would stay connected, and never
// learn where its address leads now.
func (h *Handlers) unlessFenced(api *api, handle func(*wire.Request)) func(*wire.Request) {
	if api.open || api.exempt {
		return handle
	}
	return func(request *wire.Request) {
		if h.standby.Role() == plan.Fenced && !request.FromUnderstudy() && request.ClientID != plan.ClientID && !fromBroker(request) {
			request.ResetConnection()
			return
		}
		handle(request)
	}
}

const orderBytesMax = 1 << 20

// handleOrder serves plan.OrderTag. Alter on the cluster can grant every other right, so it may also name a source.
func (h *clusterHandlers) handleOrder(request *wire.Request, response *kmsg.DescribeClusterResponse, text []byte) {
	order := &plan.Order{}
	if len(text) > orderBytesMax || json.Unmarshal(text, order) != nil {
		response.ErrorCode = kerr.InvalidRequest.Code
		request.Reply(response)
		return
	}
	reply := func(answer *plan.Answer) {
		text, _ := json.Marshal(answer) // it has only numbers and strings
		request.AddPrivate(&response.UnknownTags, plan.OrderTag, text)
		request.Reply(response)
	}
	if order.Action == plan.ShowRole { // every client can notice it
		reply(&plan.Answer{State: plan.State{Role: h.standby.Role()}})
		return
	}
	needed := access.Alter
	switch order.Action {
	case plan.ShowState, plan.ShowStatus:
		needed = access.Describe
	case plan.Describe, plan.Reach, plan.Inspect, plan.Suspects, plan.Name:
		needed = access.ClusterAction
	}
	if err := h.may(request, needed, access.Cluster); err != nil {
		response.ErrorCode, response.ErrorMessage = h.code(err), new("this needs the right "+kmsg.ACLOperation(needed).String()+" on the cluster")
		request.Reply(response)
		return
	}
	request.Exempt = needed == access.ClusterAction
	before := h.standby.Role()
	h.standby.Perform(order, func(answer *plan.Answer) {
		if answer.State.Role != before && slices.Contains(plan.Changes, order.Action) {
			h.audit(request, nil, "standby "+string(order.Action), "role", answer.State.Role)
		}
		reply(answer)
	})
}

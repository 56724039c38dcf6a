package ensemble

import (
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/roster"
)

// switchRaft brings raft to the voters and learners of a roster. A leader always knows the one before,
// so for it this is one step. A member that has missed some gets there in several.
func (c *consensus) switchRaft(r *roster.Roster) {
	want := r.ConfState()
	apply := func(transition pb.ConfChangeTransition, changes ...*pb.ConfChangeSingle) {
		c.node.ApplyConfChange(&pb.ConfChangeV2{Transition: &transition, Changes: changes})
	}
	leave := func() { apply(pb.ConfChangeTransition_ConfChangeTransitionAuto) }
	has := c.raftMembers()
	if len(has.VotersOutgoing) > 0 {
		if sameIDs(has.VotersOutgoing, want.VotersOutgoing) && sameIDs(has.Voters, want.Voters) {
			return
		}
		leave()
		has = c.raftMembers()
	}
	first := want.Voters
	if r.Changing() {
		first = want.VotersOutgoing
	}
	if !sameIDs(has.Voters, first) {
		apply(pb.ConfChangeTransition_ConfChangeTransitionJointExplicit, differences(has, first, nil)...)
		leave()
		has = c.raftMembers()
	}
	var learners []uint64
	for _, id := range append(slices.Clone(want.Learners), want.Voters...) {
		if !slices.Contains(first, id) {
			learners = append(learners, id)
		}
	}
	for _, change := range differences(has, first, learners) {
		apply(pb.ConfChangeTransition_ConfChangeTransitionAuto, change)
	}
	if r.Changing() {
		has = c.raftMembers()
		changes := differences(has, want.Voters, slices.Concat(want.Learners, want.LearnersNext))
		apply(pb.ConfChangeTransition_ConfChangeTransitionJointExplicit, changes...)
	}
}

func (c *consensus) raftMembers() *pb.ConfState {
	config := c.node.Status().Config
	return &pb.ConfState{
		Voters:         slices.Collect(maps.Keys(config.Voters[0])),
		VotersOutgoing: slices.Collect(maps.Keys(config.Voters[1])),
		Learners:       slices.Collect(maps.Keys(config.Learners)),
	}
}

func sameIDs(a, b []uint64) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// differences are the changes that lead from has to these voters and learners, ordered by member.
func differences(has *pb.ConfState, voters, learners []uint64) (changes []*pb.ConfChangeSingle) {
	all := slices.Concat(has.Voters, has.Learners, voters, learners)
	slices.Sort(all)
	for _, id := range slices.Compact(all) {
		var kind pb.ConfChangeType
		switch {
		case slices.Contains(voters, id):
			if slices.Contains(has.Voters, id) {
				continue
			}
			kind = pb.ConfChangeType_ConfChangeAddNode
		case slices.Contains(learners, id):
			if slices.Contains(has.Learners, id) {
				continue
			}
			kind = pb.ConfChangeType_ConfChangeAddLearnerNode
		default:
			kind = pb.ConfChangeType_ConfChangeRemoveNode
		}
		changes = append(changes, &pb.ConfChangeSingle{Type: &kind, NodeId: &id})
	}
	return changes
}

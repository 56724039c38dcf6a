package doctor

import (
	"context"
	"fmt"
	"slices"

	quorum "understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

// RollCall compares the members that were asked with the ensemble's own list.
type RollCall struct {
	List    memberlist.List // the leader's, if it was asked; nil if no member has shown one
	members []admin.MemberState
}

// CallRoll takes the results of AskEnsemble.
func CallRoll(members []admin.MemberState) RollCall {
	roll := RollCall{members: members}
	for _, m := range members {
		if m.List != nil && (roll.List == nil || m.Mode == "leader") {
			roll.List = m.List
		}
	}
	return roll
}

// addresses returns those of the members that have shown a list, and for which is returns true.
func (r RollCall) addresses(is func(m admin.MemberState, line memberlist.Member, listed bool) bool) (addresses []string) {
	for _, m := range r.members {
		if line, listed := r.List[m.Number]; m.List != nil && is(m, line, listed) {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// Guests serve clients, and are not on the list.
func (r RollCall) Guests() []string {
	return r.addresses(func(_ admin.MemberState, _ memberlist.Member, listed bool) bool { return !listed })
}

// Copying are participants that do not vote yet.
func (r RollCall) Copying() []string {
	return r.addresses(func(m admin.MemberState, line memberlist.Member, listed bool) bool {
		return listed && !line.Observer && m.Mode == "observer"
	})
}

// Absent are the members of the list that have not answered: they were not asked, or do not serve.
func (r RollCall) Absent() (names []string) {
	for _, number := range r.List.Numbers() {
		if !slices.ContainsFunc(r.members, func(m admin.MemberState) bool { return m.List != nil && m.Number == number }) {
			names = append(names, fmt.Sprintf("server.%d (%s)", number, r.List[number].Host))
		}
	}
	return names
}

// Needed are the voters without which the others that have answered are no majority.
func (r RollCall) Needed() []string {
	return r.addresses(func(one admin.MemberState, line memberlist.Member, listed bool) bool {
		return listed && !line.Observer && !line.Weightless() && !roster.Decides(r.List, func(number uint64) bool {
			return number != one.Number && slices.ContainsFunc(r.members, func(m admin.MemberState) bool {
				return m.List != nil && m.Number == number && m.Mode != "observer"
			})
		})
	})
}

func (r RollCall) check() (found Findings) {
	if guests := r.Guests(); len(guests) > 0 {
		found.add(Warning, fmt.Sprintf("These coordinators are not on the ensemble's list %v, and do not vote: %s.", r.List.Numbers(), admin.Some(guests)),
			"Stop them if they were removed. Otherwise stop no other member yet: start all new members, and add them with reconfig, "+
				"or restart a majority of the listed members with the new server.N lines. If a reconfig has made the present list, "+
				"restart those with the lines of /zookeeper/config first.")
	}
	if copying := r.Copying(); len(copying) > 0 {
		found.add(Warning, "These coordinators copy the others' state, and do not vote yet: "+admin.Some(copying)+".",
			"They need an answer of every other participant: start those that are down, or remove them from the list.")
	}
	unknown := 0
	for _, m := range r.members {
		if m.List == nil {
			unknown++
		}
	}
	if absent := r.Absent(); len(absent) > unknown {
		found.add(Note, "These members of the ensemble were not checked: "+admin.Some(absent)+".", "Name all of them: HOST:PORT,HOST:PORT,HOST:PORT.")
	}
	return append(found, adviseList(r.List)...)
}

// adviseList checks which losses a list of members survives.
func adviseList(list memberlist.List) (found Findings) {
	voters := slices.DeleteFunc(list.Numbers(), func(number uint64) bool { return list[number].Observer })
	if !list.HasGroups() {
		return adviseQuorum(max(len(voters), 1))
	}
	for _, one := range voters {
		if !roster.Decides(list, func(number uint64) bool { return number != one }) {
			found.add(Warning, fmt.Sprintf("By groups and weights, there is no quorum without server.%d (%s).", one, list[one].Host),
				"Choose group.N and weight.N so that any one member can be down.")
		}
	}
	return found
}

// adviseMembers checks the server.N lines of a zoo.cfg, on the machine that it is for.
func adviseMembers(settings *config.Zoo) Findings {
	found := adviseList(settings.Members)
	if agreed, err := quorum.ReadMembers(vfs.OS(), settings.DataDir); err == nil && agreed != nil && !roster.SameMembers(agreed, settings.Members) {
		found.add(Warning, fmt.Sprintf("The server.N lines have the members %v, and differ from the ensemble's list %v.",
			settings.Members.Numbers(), agreed.Numbers()), "Unless you are changing the members, copy the lines from /zookeeper/config.")
	}
	own, listed := settings.Members[settings.MyID]
	if !listed || settings.QuorumOnAllInterfaces {
		return found
	}
	var others []string
	for _, number := range settings.Members.Numbers() {
		if number != settings.MyID {
			others = append(others, settings.Members[number].QuorumAddress())
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), admin.BrokerTimeout)
	defer cancel()
	if routes, _ := quorum.BeyondLoopback(ctx, own.QuorumAddress(), others); len(routes) > 0 { // unknown names may come later
		found.add(Warning, fmt.Sprintf("%s is a loopback address on this machine, so the coordinator also listens on %s.", own.Host, admin.Some(routes)),
			"Give the name the machine's address in /etc/hosts, or set quorumListenOnAllIPs=true.")
	}
	return found
}

package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"understudy/internal/tools/admin"
)

// CheckEnsemble returns what is wrong with an ensemble.
func CheckEnsemble(members []admin.MemberState) Findings {
	var distinct []admin.MemberState
	for _, member := range members {
		if !slices.ContainsFunc(distinct, member.IsAliasOf) {
			distinct = append(distinct, member)
		}
	}
	found := checkEnsembleSpace(distinct)
	var reason string
	var refusing, silent, idle, foreign, leaders, alone []string
	versions := map[string][]string{}
	voters := 0
	for _, member := range distinct {
		switch {
		case member.TLSError != "":
			refusing, reason = append(refusing, member.Address), member.TLSError
		case !member.Reached:
			silent = append(silent, member.Address)
		case member.Foreign:
			foreign = append(foreign, member.Address)
		case !member.Serving:
			idle = append(idle, member.Address)
		case member.Mode == "leader":
			leaders = append(leaders, member.Address)
		case member.Mode == "standalone":
			alone = append(alone, member.Address)
		}
		if member.Mode != "observer" {
			voters++
		}
		if member.Version != "" {
			versions[member.Version] = append(versions[member.Version], member.Address)
		}
	}
	missing := slices.Concat(silent, idle)
	switch {
	case len(missing) == 0:
	case len(silent) == len(members):
		found.add(Warning, "No coordinator answers on this machine's network: "+admin.Some(silent)+".", "Check whether they run. If they do, run doctor on the machine of a broker.")
	case len(members) == 1:
		found.add(Critical, "The coordinator "+missing[0]+" does not serve. If it has others, it is not known whether they do.",
			"Its log says what it waits for. Name all members: HOST:PORT,HOST:PORT,HOST:PORT.")
	case len(missing) == len(members):
		unless := ""
		if len(silent) >= len(idle) { // they may have one among themselves
			unless = " If those that do not answer run, this machine is cut off from them, and they can have a quorum."
		}
		found.add(Critical, "The coordinators have no quorum, so no partition can get a new leader. These do not serve: "+admin.Some(missing)+"."+unless,
			"Start those that are down. A majority must run and reach each other. The log of each one that runs says what it waits for.")
	case len(idle) > 0:
		found.add(Warning, "Coordinators that do not serve: "+admin.Some(missing)+".", "These run, and their log says what they wait for: "+
			admin.Some(idle)+". They may be cut off, have a disk that hangs, or have the data of another ensemble. Start any others.")
	default:
		found.add(Warning, "Coordinators that do not serve: "+admin.Some(missing)+".",
			"Start them. One with a new disk first needs its folder and its file myid. Without a majority, no partition can get a new leader.")
	}
	if len(refusing) > 0 {
		found.add(Critical, fmt.Sprintf("These coordinators run, but TLS with them fails: %s. The last error is %q.", admin.Some(refusing), reason),
			"Repair the certificates or the profile. If brokers have that error too, restart no server before: only their open connections work.")
	}
	if len(foreign) > 0 {
		found.add(Note, "These coordinators were not checked, because they do not answer without TLS: "+admin.Some(foreign)+".", "Use a profile with zookeeper.client.secure=true.")
	}
	if len(members) > 1 && len(leaders)+len(alone) > 1 {
		found.add(Critical, "These coordinators do not belong together, and each has znodes of its own: "+admin.Some(slices.Concat(leaders, alone))+".",
			"Write the same server.N lines into the zoo.cfg of all, and its own number into each myid. Keep the data of the one that clients have used.")
	}
	if len(versions) > 1 {
		var texts []string
		for _, version := range slices.Sorted(maps.Keys(versions)) {
			texts = append(texts, fmt.Sprintf("%s (%s)", version, admin.Some(versions[version])))
		}
		found.add(Note, "Coordinators have different versions: "+strings.Join(texts, ", ")+".", "Upgrade the others, one at a time.")
	}
	if roll := CallRoll(members); roll.List != nil {
		found = append(found, roll.check()...)
	} else if slices.ContainsFunc(members, func(m admin.MemberState) bool { return m.Refused && m.Mode != "standalone" }) {
		found.add(Note, "The ensemble's list of members could not be read, so it is unknown whether these are all, and whether they vote.",
			"Use a profile with a login for ZooKeeper, before you stop a member.")
	} else if len(members) == 1 && members[0].Mode != "standalone" && members[0].Mode != "" {
		found.add(Note, members[0].Address+" belongs to an ensemble, and the other members were not checked.", "Name all of them: HOST:PORT,HOST:PORT,HOST:PORT.")
	} else if voters > 1 || voters == 1 && members[0].Serving { // one name that does not answer may represent several members
		found = append(found, adviseQuorum(voters)...)
	}
	return found
}

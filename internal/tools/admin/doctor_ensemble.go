package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/zkclient"
)

// MemberState is what doctor knows of a member of an ensemble.
type MemberState struct {
	Address string
	Reached bool
	Foreign bool   // it does not speak ZooKeeper's protocol, or only with TLS
	Serving bool   // it belongs to a quorum, and has everything that was written before
	Mode    string // leader, follower, observer or standalone; "": it does not say
	// List is the content of /zookeeper/config, and Number the member's own N; nil if that is not known.
	List    memberlist.List
	Number  uint64
	version string
	refused bool // it serves, and has refused the session's requests

	full        bool   // its disk; only our members tell
	secondsLeft *int64 // until then; nil: unknown, or the free space does not shrink
}

// AskEnsemble asks all members at the same time.
func AskEnsemble(ctx context.Context, client zkclient.Config) []MemberState {
	_ = client.AwaitNames(ctx) // a member without an address is not reached
	return askEach(client, func(member *MemberState) { member.Ask(ctx, client) })
}

// GlanceAtEnsemble is like AskEnsemble, but believes a member that says that it serves. It begins no
// session, which would be a write, so it can be repeated every second.
func GlanceAtEnsemble(ctx context.Context, client zkclient.Config) []MemberState {
	return askEach(client, func(member *MemberState) { member.glance(ctx, client) })
}

func askEach(client zkclient.Config, ask func(*MemberState)) []MemberState {
	hosts, _, _ := strings.Cut(client.Servers, "/")
	var members []MemberState
	for host := range strings.SplitSeq(hosts, ",") {
		if host = strings.TrimSpace(host); host != "" {
			if !strings.Contains(host, ":") {
				host += ":2181" // ZooKeeper's default
			}
			if !slices.ContainsFunc(members, func(m MemberState) bool { return m.Address == host }) {
				members = append(members, MemberState{Address: host})
			}
		}
	}
	var asking sync.WaitGroup
	for i := range members {
		asking.Go(func() { ask(&members[i]) })
	}
	asking.Wait()
	return members
}

func (c *MemberState) Ask(ctx context.Context, client zkclient.Config) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	*c = MemberState{Address: c.Address}
	if c.glance(ctx, client); c.Reached && !c.Foreign {
		err := c.sync(ctx, client)
		c.Serving = err == nil || errors.As(err, new(jute.Code)) // such as that it wants a login
		c.refused = c.Serving && err != nil
	}
}

func (c *MemberState) glance(ctx context.Context, client zkclient.Config) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	answer, err := client.FourLetterWord(ctx, c.Address, "srvr")
	var broken *net.OpError
	reset := errors.As(err, &broken) && broken.Op == "read" && !errors.Is(err, net.ErrClosed) // and not the end of ctx
	c.Reached = err == nil || reset
	if c.Foreign = c.Reached && !isZooKeeper(answer); !c.Reached || c.Foreign {
		return
	}
	for line := range strings.Lines(answer) {
		if mode, found := strings.CutPrefix(line, "Mode: "); found {
			c.Mode = strings.TrimSpace(mode)
		}
		if version, found := strings.CutPrefix(line, "Zookeeper version: "); found {
			c.version, _, _ = strings.Cut(strings.TrimSpace(version), ",")
		}
	}
	c.Serving = !strings.Contains(answer, "not currently serving")
	if c.version == "" || strings.Contains(c.version, "understudy") { // without a quorum, it names no version
		c.askForSpace(ctx, client)
	}
}

// sync returns nil when the member has everything that was written before. It needs a quorum.
func (c *MemberState) sync(ctx context.Context, client zkclient.Config) error {
	client.Servers = c.Address
	session, err := zkclient.Connect(ctx, client)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
	if err := session.Do(ctx, zkclient.Sync("/")).Err; err != nil {
		return err
	}
	config := session.Do(ctx, zkclient.GetConfig(false))
	if list, _, err := memberlist.Parse(string(config.Data)); config.Err == nil && err == nil && c.Mode != "standalone" {
		c.List, c.Number = identify(list, session.Session().ID)
	}
	return nil
}

// isAliasOf reports whether two addresses have led to the same member.
func (c *MemberState) isAliasOf(other MemberState) bool {
	return len(c.List) > 1 && c.Number == other.Number && c.Mode == other.Mode && c.List.Lines() == other.List.Lines()
}

// CheckEnsemble returns what is wrong with an ensemble.
func CheckEnsemble(members []MemberState) Findings {
	var distinct []MemberState
	for _, member := range members {
		if !slices.ContainsFunc(distinct, member.isAliasOf) {
			distinct = append(distinct, member)
		}
	}
	found := checkEnsembleSpace(distinct)
	var silent, idle, foreign, leaders, alone []string
	versions := map[string][]string{}
	voters := 0
	for _, member := range distinct {
		switch {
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
		if member.version != "" {
			versions[member.version] = append(versions[member.version], member.Address)
		}
	}
	missing := slices.Concat(silent, idle)
	switch {
	case len(missing) == 0:
	case len(silent) == len(members):
		found.add(Warning, "No coordinator answers on this machine's network: "+Some(silent)+".", "Check whether they run. If they do, run doctor on the machine of a broker.")
	case len(missing) == len(members):
		found.add(Critical, "The coordinators have no quorum, so no partition can get a new leader. These do not serve: "+Some(missing)+".",
			"Start those that are down. A majority must run and reach each other. The log of each one that runs says what it waits for.")
	case len(idle) > 0:
		found.add(Warning, "Coordinators that do not serve: "+Some(missing)+".", "These run, and their log says what they wait for: "+
			Some(idle)+". They may be cut off, or have the data of another ensemble. Start any others.")
	default:
		found.add(Warning, "Coordinators that do not serve: "+Some(missing)+".", "Start them. Without a majority, no partition can get a new leader.")
	}
	if len(foreign) > 0 {
		found.add(Note, "These coordinators were not checked, because they do not answer without TLS: "+Some(foreign)+".", "Use a profile with zookeeper.client.secure=true.")
	}
	if len(members) > 1 && len(leaders)+len(alone) > 1 {
		found.add(Critical, "These coordinators do not belong together, and each has znodes of its own: "+Some(slices.Concat(leaders, alone))+".",
			"Write the same server.N lines into the zoo.cfg of all, and its own number into each myid. Keep the data of the one that clients have used.")
	}
	if len(versions) > 1 {
		var texts []string
		for _, version := range slices.Sorted(maps.Keys(versions)) {
			texts = append(texts, fmt.Sprintf("%s (%s)", version, Some(versions[version])))
		}
		found.add(Note, "Coordinators have different versions: "+strings.Join(texts, ", ")+".", "Upgrade the others, one at a time.")
	}
	if roll := CallRoll(members); roll.List != nil {
		found = append(found, roll.check()...)
	} else if slices.ContainsFunc(members, func(m MemberState) bool { return m.refused && m.Mode != "standalone" }) {
		found.add(Note, "The ensemble's list of members could not be read, so it is unknown whether these are all, and whether they vote.",
			"Use a profile with a login for ZooKeeper, before you stop a member.")
	} else if len(members) == 1 && members[0].Mode != "standalone" && members[0].Mode != "" {
		found.add(Note, members[0].Address+" belongs to an ensemble, and the other members were not checked.", "Name all of them: HOST:PORT,HOST:PORT,HOST:PORT.")
	} else if voters > 1 || voters == 1 && members[0].Serving { // one name that does not answer may represent several members
		found = append(found, adviseQuorum(voters)...)
	}
	return found
}

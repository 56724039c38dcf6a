package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/zkclient"
)

// MemberState is what the tools know of a member of an ensemble.
type MemberState struct {
	Address string
	Reached bool
	Foreign bool   // it does not speak ZooKeeper's protocol, or only with TLS
	Serving bool   // it belongs to a quorum, and has everything that was written before
	Mode    string // leader, follower, observer or standalone; "": it does not say
	// List is the content of /zookeeper/config, and Number the member's own N; nil if that is not known.
	List    memberlist.List
	Number  uint64
	Version string // as srvr has it
	Release string // of understudy; "": it does not say
	Refused bool   // it serves, and has refused the session's requests

	// TLSError is why the handshake has failed, if one side has refused the other. The member is then not Reached.
	TLSError string

	Full        bool   // its disk; only our members tell
	SecondsLeft *int64 // until then; nil: unknown, or the free space does not shrink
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
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	*c = MemberState{Address: c.Address}
	if c.glance(ctx, client); c.Reached && !c.Foreign {
		err := c.sync(ctx, client)
		c.Serving = err == nil || errors.As(err, new(jute.Code)) // such as that it wants a login
		c.Refused = c.Serving && err != nil
	}
}

func (c *MemberState) glance(ctx context.Context, client zkclient.Config) {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	answer, err := client.FourLetterWord(ctx, c.Address, "srvr")
	var broken *net.OpError
	reset := errors.As(err, &broken) && broken.Op == "read" && !errors.Is(err, net.ErrClosed) // and not the end of ctx
	c.Reached = err == nil || reset
	if broken != nil && broken.Op == "remote error" || errors.As(err, new(*tls.CertificateVerificationError)) {
		c.TLSError = err.Error()
	}
	if c.Foreign = c.Reached && !isZooKeeper(answer); !c.Reached || c.Foreign {
		return
	}
	for line := range strings.Lines(answer) {
		if mode, found := strings.CutPrefix(line, "Mode: "); found {
			c.Mode = strings.TrimSpace(mode)
		}
		if version, found := strings.CutPrefix(line, "Zookeeper version: "); found {
			c.Version, _, _ = strings.Cut(strings.TrimSpace(version), ",")
		}
	}
	c.Serving = !strings.Contains(answer, "not currently serving")
	if c.Version == "" || strings.Contains(c.Version, "understudy") { // without a quorum, it names no version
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

// IsAliasOf reports whether two addresses have led to the same member.
func (c *MemberState) IsAliasOf(other MemberState) bool {
	return len(c.List) > 1 && c.Number == other.Number && c.Mode == other.Mode && c.List.Lines() == other.List.Lines()
}

// askForSpace asks one of our members about its disk. Apache's do not know the word.
func (c *MemberState) askForSpace(ctx context.Context, client zkclient.Config) {
	answer, _ := client.FourLetterWord(ctx, c.Address, "disk") // without an answer, no finding is made
	for line := range strings.Lines(answer) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), ": "); key {
		case "Full":
			c.Full = value == "true"
		case "Release":
			c.Release = value
		case "Votes":
			if value == "false" && c.Mode == "follower" { // it says so for probes
				c.Mode = "observer"
			}
		case "Seconds left":
			if seconds, err := strconv.ParseInt(value, 10, 64); err == nil {
				c.SecondsLeft = &seconds
			}
		}
	}
}

// identify returns the list, and the number of the member that has made a session. The id of a session begins
// with the number's lowest byte. The list is nil if that is ambiguous, or if there is none.
func identify(list memberlist.List, session jute.SessionID) (memberlist.List, uint64) {
	low := uint64(session) >> 56
	matching := slices.DeleteFunc(list.Numbers(), func(number uint64) bool { return number&0xff != low })
	switch {
	case len(list) == 0 || len(matching) > 1:
		return nil, 0
	case len(matching) == 1:
		return list, matching[0]
	}
	return list, low
}

package zkserver

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// Reconfig says how clients can change the members.
type Reconfig struct {
	Enabled          bool
	ByAnyone         bool // the ACL of /zookeeper/config does not count
	ToOne            bool // a single participant is enough
	SeveralAddresses bool // a member can have them
	// FirstVersion is the version of the list before the first reconfig.
	FirstVersion int64
}

// reconfigure answers the current request, a reconfig. Later requests are not read in the meantime.
func (c *conn) reconfigure() error {
	r, s := &c.current, c.server
	err := c.changeMembers()
	if err != nil && !errors.As(err, &r.code) {
		return err
	}
	result := "success"
	if err != nil {
		result = "failure"
		s.warn("reconfig refused", "client", c.remote, "err", err)
	}
	if s.config.Audit {
		s.log.Info("audit", "session", sessionText(c.mu.session), "user", users(r.auth), "ip", c.addr,
			"operation", "reconfig", "znode", jute.ConfigPath, "result", result)
	}
	c.perform()
	return nil
}

// changeMembers returns an error with a jute.Code if the client can be told that nothing has changed.
func (c *conn) changeMembers() error {
	var request jute.ReconfigRequest
	d := jute.NewDecoder(c.current.body)
	if request.Decode(&d); d.Err() != nil {
		return jute.MarshallingError
	}
	if err := c.catchUp(); err != nil {
		return err
	}
	from := c.server.member.Members()
	if err := c.catchUp(); err != nil { // a member can know a list before its tree has the version
		return err
	}
	to, err := c.server.checkReconfig(&from, &request, c.current.auth)
	if err != nil {
		return err
	}
	outcome := make(chan error, 1)
	c.server.member.Reconfigure(from, roster.PeersOf(to), func(err error) { outcome <- err })
	select {
	case err := <-outcome:
		return err
	case <-c.done:
		return net.ErrClosed
	}
}

// checkReconfig makes ZooKeeper's checks in ZooKeeper's order, and returns the new list. It sets
// from.ACLVersion.
func (s *Server) checkReconfig(from *ensemble.Members, request *jute.ReconfigRequest, auth []jute.ID) (memberlist.List, error) {
	rules := &s.config.Reconfig
	version, permitted, votersMin := rules.FirstVersion, rules.ByAnyone, 2
	if rules.ToOne {
		votersMin = 1
	}
	s.member.View(func(m *znode.Machine) {
		if latest, shown := m.MembersVersion(); shown {
			version = latest
		}
		if acl, stat, _ := m.GetACL(jute.ConfigPath); !permitted {
			permitted, from.ACLVersion = znode.Permitted(acl, jute.PermWrite, auth), &stat.Aversion
		}
	})
	list := from.List()
	to, err := list.Change(request, votersMin)
	switch {
	case from.Peers == nil:
		return nil, fmt.Errorf("%w: this server runs alone; set standaloneEnabled=false and its server.N line", jute.Unimplemented)
	case from.Changing, len(list) < len(from.Peers): // this member has restarted with a shorter list, which does not count yet
		return nil, fmt.Errorf("%w: a change of the members has not ended", jute.ReconfigInProgress)
	case request.CurrentConfigID != -1 && request.CurrentConfigID != version:
		return nil, fmt.Errorf("%w: the list has version %x", jute.BadVersion, version)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", jute.BadArguments, err)
	case to.HasSeveralAddresses() && !rules.SeveralAddresses:
		return nil, fmt.Errorf("%w: several addresses of a member need multiAddress.enabled", jute.BadArguments)
	case !permitted:
		return nil, fmt.Errorf("%w: the client may not write %s", jute.NoAuth, jute.ConfigPath)
	}
	return to, nil
}

// printCONF prints the settings, and those of a member of an ensemble as QuorumZooKeeperServer.dumpConf does.
func printCONF(r reporter, b *strings.Builder) {
	s := r.server
	printSettings(b, r.configuration())
	list := s.member.Members().List()
	if len(list) == 0 {
		return
	}
	own, listed := list[roster.NumberOf(s.member.Status().ID)]
	var election, quorum []string
	for _, one := range own.Addresses() {
		election, quorum = append(election, fmt.Sprint(one.ElectionPort)), append(quorum, fmt.Sprint(one.QuorumPort))
	}
	peerType, version := 0, s.config.Reconfig.FirstVersion
	if own.Observer || !listed {
		peerType = 1
	}
	s.member.View(func(m *znode.Machine) {
		if latest, shown := m.MembersVersion(); shown {
			version = latest
		}
	})
	printSettings(b, []setting{
		{"initLimit", s.config.InitLimit}, {"syncLimit", s.config.SyncLimit}, {"electionAlg", 3},
		{"electionPort", strings.Join(election, "|")}, {"quorumPort", strings.Join(quorum, "|")}, {"peerType", peerType},
	})
	fmt.Fprintf(b, "membership: \n%sversion=%x", list.Lines(), version)
}

// unknownAddress has a name that no name server resolves (RFC 2606).
const unknownAddress = "unknown.invalid:2888:3888"

// firstList is the content of /zookeeper/config until the first reconfig; nil on a single server.
func (s *Server) firstList() []byte {
	members := s.member.Members()
	members.Peers = slices.Concat(members.Peers, members.Leaving) // they must not be stopped yet
	for i, p := range members.Peers {
		if p.Line == "" && len(members.Peers) > 1 { // this member's zoo.cfg no longer has it, and it still counts
			members.Peers[i].Line = unknownAddress
		}
	}
	list := members.List()
	if len(list) == 0 {
		return nil
	}
	return fmt.Appendf(nil, "%sversion=%x", list.Lines(), s.config.Reconfig.FirstVersion)
}

// withMembers completes the reply to a read of /zookeeper/config. Until the first reconfig the list is
// not part of the tree, because each member has its own addresses for it. body is where the reply's body
// begins.
func (s *Server) withMembers(m *znode.Machine, out []byte, body int, r *request) []byte {
	if r.op != jute.OpGetData && r.op != jute.OpExists && r.op != jute.OpGetACL && r.op != jute.OpGetChildren2 {
		return out
	}
	request := jute.NewDecoder(r.body)
	if request.StringView() != jute.ConfigPath {
		return out
	}
	text := s.firstList()
	if _, shown := m.MembersVersion(); shown || text == nil {
		return out
	}
	stat, _ := m.Exists(jute.ConfigPath)
	out = out[:len(out)-len(stat.Append(nil))] // each of these replies ends with it
	if r.op == jute.OpGetData {
		out = jute.AppendBuffer(out[:body], text)
	}
	stat.DataLength = int32(len(text))
	stat.Mzxid = jute.Zxid(s.config.Reconfig.FirstVersion) // clients pass it to a conditional reconfig
	return stat.Append(out)
}

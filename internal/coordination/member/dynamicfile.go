package member

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/platform/vfs"
)

// keepDynamicFile writes the list of each reconfig into dynamicConfigFile, until the member stops. Probes read a member's
// role there. Apache ZooKeeper writes a new file and names it in zoo.cfg, which here stays the operator's.
func (c *Config) keepDynamicFile(member *ensemble.Member) {
	var written uint64
	member.FollowList(func() error {
		members := member.Members()
		list, number := members.List(), roster.NumberOf(c.ID)
		own, listed := list[number]
		if members.Reconfig == 0 || members.Reconfig == written || !listed { // a member does not start without its line
			return nil
		}
		written, list[number] = members.Reconfig, c.ownLine(own, member.ClientAddress(c.ClientAddr))
		if err := rewrite(c.DynamicFile, []byte(list.Lines())); err != nil {
			c.Logger.Warn("cannot write the list of members into dynamicConfigFile", "error", err)
		}
		return nil
	})
}

// ownLine changes this member's line so that the next start listens where this process does. The list must not open a
// client port on more interfaces, or next to one with TLS.
func (c *Config) ownLine(line memberlist.Member, clientAddr string) memberlist.Member {
	configured, _ := memberlist.ParseMember(c.MemberLines[c.ID])
	if !transport.Reachable(configured.QuorumAddress()) {
		line.Host = configured.Host
	}
	if host, port, err := net.SplitHostPort(clientAddr); err != nil {
		line.ClientPort = -1
	} else if line.ClientPort >= 0 || configured.ClientPort >= 0 {
		line.ClientHost = host
		line.ClientPort, _ = strconv.Atoi(port)
	}
	return line
}

// rewrite replaces the content of the operator's file. Links to it and its permissions stay.
func rewrite(path string, text []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	next, err := os.CreateTemp(filepath.Dir(path), ".members") // members on one machine may share the file
	if err != nil {
		return err
	}
	defer os.Remove(next.Name())
	_, err = next.Write(text)
	if err := errors.Join(err, next.Chmod(info.Mode()), next.Sync(), next.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(next.Name(), path), vfs.OS().SyncDir(filepath.Dir(path)))
}

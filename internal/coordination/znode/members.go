package znode

import (
	"fmt"

	"understudy/internal/coordination/jute"
)

// reconfigured is the version of /zookeeper/config after each reconfig, as in ZooKeeper.
const reconfigured = -1

// showMembers writes a list of members into /zookeeper/config. The list's version is the zxid.
func (m *Machine) showMembers(lines []byte, timeMs int64) {
	id := m.tree.lookup(systemConfigPath)
	n := m.tree.node(id)
	n.flags |= flagChanged
	n.version, n.mzxid, n.mtime = reconfigured, m.takeZxid(), timeMs
	m.replaceData(id, &n, fmt.Appendf(nil, "%sversion=%x", lines, int64(n.mzxid)))
	m.event(jute.EventDataChanged, systemConfigPath, m.aclOf(id))
}

// MembersVersion is the version of the list in /zookeeper/config; false if no reconfig has written one.
func (m *Machine) MembersVersion() (version int64, shown bool) {
	stat, _ := m.Exists(systemConfigPath)
	return int64(stat.Mzxid), stat.Version == reconfigured && stat.DataLength > 0
}

// ForgetMembers prepares the state for another ensemble. Clients such as Curator would otherwise move to
// the members of the old one.
func (m *Machine) ForgetMembers() {
	if _, shown := m.MembersVersion(); shown {
		id := m.tree.lookup(systemConfigPath)
		n := m.tree.node(id)
		m.replaceData(id, &n, []byte{})
	}
}

// MarkCopied notes that the state is a clone or a backup, whose original may still run. Clients that own something
// outside the ensemble must know that. The mark is the data of /zookeeper, and changes with each further copy.
func (m *Machine) MarkCopied() {
	id := m.tree.lookup(systemPath)
	n := m.tree.node(id)
	m.replaceData(id, &n, fmt.Appendf(nil, "%s%016x", jute.CopyMarkPrefix, m.Checksum()))
}

func (m *Machine) replaceData(id nodeID, n *node, data []byte) {
	m.tree.size += int64(len(data) - len(n.data))
	n.data = data
	m.tree.update(id, n)
}

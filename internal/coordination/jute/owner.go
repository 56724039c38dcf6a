package jute

// OwnerState says whether the session that owns an ephemeral node has a connection.
type OwnerState uint8

// The states.
const (
	OwnerUntold       OwnerState = iota // the server cannot tell
	OwnerConnected                      // a member holds the session's connection
	OwnerDisconnected                   // the connection is lost, and the session has not returned yet
)

// VersionOfLostOwner is the version with which a session with fast expiry deletes a node to end the session of its owner.
// Our servers do that if the state is OwnerDisconnected, and the answer is then NoNode. Otherwise, and from other servers,
// it is BadVersion.
const VersionOfLostOwner int32 = -fastExpiryMagic

// AppendOwnerState encodes the byte that our servers add to the reply to exists. ZooKeeper has none,
// so only the connection of a session with fast expiry gets it, and only about another such session:
// the servers do not learn how the connections of others end.
func AppendOwnerState(dst []byte, state OwnerState) []byte {
	if state == OwnerUntold {
		return dst
	}
	return append(dst, byte(state))
}

// DecodeOwnerState reads the byte, if there is one.
func DecodeOwnerState(d *Decoder) OwnerState {
	if d.err != nil || len(d.buf) == 0 {
		return OwnerUntold
	}
	return OwnerState(d.Byte())
}

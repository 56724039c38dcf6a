package zkserver

import (
	"crypto/subtle"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// modeReadOnly is what srvr says of a member that serves reads without a quorum.
const modeReadOnly ensemble.Mode = "read-only"

// status is the member's, with modeReadOnly. A member that has lost its state, or has not replayed its
// log yet, has nothing to show.
func (s *Server) status() ensemble.Status {
	status := s.member.Status()
	whole := !status.Recovering && status.AppliedZxid != 0 && status.AppliedIndex >= status.CommittedIndex
	if s.config.ReadOnlyMode && whole && !status.Contested && !s.member.Serving() && !s.member.HasLeader() {
		status.Mode = modeReadOnly
	}
	return status
}

func (s *Server) readOnly() bool { return s.config.ReadOnlyMode && s.status().Mode == modeReadOnly }

// attachReadOnly answers a handshake without the log. A new session ends with its connection.
func (c *conn) attachReadOnly(request *jute.ConnectRequest) error {
	s := c.server
	if !request.ReadOnly {
		return errNoQuorum
	}
	c.readOnly.Store(true) // first: a quorum that returns after the next line closes the connection
	if !s.readOnly() {
		return errNoQuorum
	}
	applied, caughtUp := c.caughtUp(request.LastZxidSeen)
	if !caughtUp {
		return aheadOfUs(request.LastZxidSeen, applied)
	}
	response := jute.ConnectResponse{
		TimeoutMs: int32(s.sessionTimeout(request).Milliseconds()), SessionID: request.SessionID, Password: request.Password, HasReadOnly: true, ReadOnly: true,
	}
	if request.SessionID == 0 {
		response.SessionID, response.Password = s.newSessionID(), s.newPassword()
	} else if c.local = s.local.resume(request.SessionID, request.Password, response.TimeoutMs, time.Since(s.start)); c.local == nil &&
		!s.continuesReadOnly(request) {
		return errNoQuorum // only a majority can say that a session has expired
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.session, c.mu.timeoutMs = response.SessionID, response.TimeoutMs
	c.mu.out = jute.EndFrame(response.Append(jute.BeginFrame(nil)), 0)
	c.mu.stats.greeted(applied)
	return nil
}

// continuesReadOnly reports whether a session of the ensemble may read here. One with ephemeral nodes may
// not: its client would believe that it holds locks which a majority has given to others.
func (s *Server) continuesReadOnly(request *jute.ConnectRequest) (may bool) {
	s.member.View(func(m *znode.Machine) {
		info, found := m.Session(request.SessionID)
		may = found && info.Ephemerals == 0 && subtle.ConstantTimeCompare(info.Password, request.Password) == 1
	})
	return may
}

func needsQuorum(op jute.OpCode) bool {
	_, writes := operations[op]
	return writes || op == jute.OpSync || op == jute.OpBackup
}

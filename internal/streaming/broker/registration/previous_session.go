package registration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
)

// SavedSessions keeps a broker's session for its next process.
type SavedSessions interface {
	// Load returns the sessions that earlier processes have saved.
	Load() []registry.SavedSession
	// Save stores a session together with Locks.
	Save(zkclient.Session)
	Remove()
	// Locks names the locks that this process holds.
	Locks() []string
}

// closePrevious ends the session of an earlier process, so that its registration is deleted now and
// not after the session timeout. Then it saves the present session. If a session cannot be closed,
// or may belong to a running broker, Register waits for its end.
func (k *Keeper) closePrevious(ctx context.Context) {
	for _, saved := range k.config.Sessions.Load() {
		if !k.hasEnded(&saved) {
			k.logger.Info("left the saved zookeeper session alone: this machine has restarted, or its data is a copy of a running broker's",
				"session", fmt.Sprintf("0x%x", uint64(saved.ID)))
			continue
		}
		k.remember(saved.ID)
		closing, cancel := k.runner.WithTimeout(ctx, 5*time.Second)
		err := k.config.CloseSession(closing, k.ClientConfig(), saved.Session())
		cancel()
		switch {
		case err == nil:
			k.logger.Info("closed the zookeeper session of the previous process", "session", fmt.Sprintf("0x%x", uint64(saved.ID)))
		case errors.Is(err, zkclient.ErrSessionExpired):
		default:
			k.logger.Warn("cannot close the zookeeper session of the previous process", "session", fmt.Sprintf("0x%x", uint64(saved.ID)), "error", err)
		}
	}
	k.config.Sessions.Save(k.Client().Session())
}

// hasEnded reports whether the process that saved a session must have ended. A copy of its data does
// not prove that, whatever the copy contains. The locks do: only one process at a time can hold them.
// An ensemble within this process is proof, too. It has been copied together with the broker, or not
// at all, so no other process has a session there from before.
func (k *Keeper) hasEnded(saved *registry.SavedSession) bool {
	held := k.config.Sessions.Locks()
	return k.config.DialZooKeeper != nil || slices.ContainsFunc(saved.Locks, func(lock string) bool { return slices.Contains(held, lock) })
}

// rememberedSessions bounds the earlier sessions that are remembered.
const rememberedSessions = 16

// remember notes an earlier session of this broker.
func (k *Keeper) remember(id jute.SessionID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.old = append(k.mu.old, id); len(k.mu.old) > rememberedSessions {
		k.mu.old = k.mu.old[1:]
	}
}

// previous returns earlier sessions of this broker, whose registration may be deleted.
func (k *Keeper) previous() []jute.SessionID {
	k.mu.Lock()
	defer k.mu.Unlock()
	return append([]jute.SessionID(nil), k.mu.old...)
}

// sessionFiles are the SavedSessions of a server. One goroutine at a time uses them.
type sessionFiles struct {
	k    *Keeper
	last string // where the session was saved
}

func (s *sessionFiles) Locks() []string { return s.k.logs.Directories().Locks() }

func (s *sessionFiles) Load() (sessions []registry.SavedSession) {
	for _, file := range s.k.config.SessionFiles {
		saved, ok, err := registry.LoadSession(file, s.k.config.ZooKeeperConnect, s.k.clusterID, int32(s.k.id))
		if err != nil {
			s.k.logger.Warn("cannot read the saved zookeeper session", "error", err)
		} else if ok {
			sessions = append(sessions, saved)
		}
	}
	return sessions
}

// Save writes to the first path that can be written.
func (s *sessionFiles) Save(session zkclient.Session) {
	var err error
	for _, file := range s.k.config.SessionFiles {
		err = registry.SaveSession(file, registry.SavedSession{
			Servers: s.k.config.ZooKeeperConnect, ClusterID: s.k.clusterID, BrokerID: int32(s.k.id), ID: session.ID, Password: session.Password,
			Locks: s.Locks(),
		})
		if err == nil {
			s.last = file
			return
		}
	}
	s.k.logger.Warn("cannot save the zookeeper session; after a crash the next start has to wait until it expires", "error", err)
}

func (s *sessionFiles) Remove() {
	if s.last == "" {
		return
	}
	if err := registry.RemoveSession(s.last); err != nil {
		s.k.logger.Warn("cannot delete the saved zookeeper session", "error", err)
	}
}

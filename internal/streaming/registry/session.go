package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/vfs"
)

// SavedSession is a broker's ZooKeeper session as the broker saves it on disk. Its next incarnation
// closes the session instead of waiting until it expires. The password is a secret: it is enough to
// end the session. The file also names the ensemble and the cluster, and the locks that the broker
// holds. A process that has only a copy of the file cannot get these locks, and must leave the
// session alone: the broker may be running.
type SavedSession struct {
	Version   int            `json:"version"` // 1
	Servers   string         `json:"servers"`
	ClusterID string         `json:"cluster_id"`
	BrokerID  int32          `json:"broker_id"`
	ID        jute.SessionID `json:"session_id,string"`
	Password  []byte         `json:"password"`
	Locks     []string       `json:"locks"` // of the log directories (vfs.LockIdentity)
}

// Session returns the session as the client needs it.
func (s *SavedSession) Session() zkclient.Session {
	return zkclient.Session{ID: s.ID, Password: s.Password}
}

const savedSessionVersion = 1

// SaveSession saves the session for the broker's next incarnation, in a file that only its owner
// can read. Call it after connecting and before registering, with the directory locked.
func SaveSession(path string, session SavedSession) error {
	session.Version = savedSessionVersion
	data, err := json.Marshal(session)
	if err != nil {
		return fmt.Errorf("save the session: %w", err)
	}
	temporary, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp") // mode 0600
	if err != nil {
		return fmt.Errorf("save the session: %w", err)
	}
	_, err = temporary.Write(append(data, '\n'))
	if closeErr := temporary.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		_ = os.Remove(temporary.Name())
		return fmt.Errorf("save the session to %s: %w", path, err)
	}
	return nil
}

// LoadSession reads the file of SaveSession. ok is false if there is no file, or if it belongs to
// another ensemble, cluster or broker.
func LoadSession(path, servers, clusterID string, brokerID int32) (saved SavedSession, ok bool, err error) {
	data, err := vfs.ReadSmall(vfs.OS(), path)
	if errors.Is(err, fs.ErrNotExist) {
		return saved, false, nil
	}
	if err != nil {
		return saved, false, fmt.Errorf("read the saved session: %w", err)
	}
	if err := json.Unmarshal(data, &saved); err != nil {
		return saved, false, fmt.Errorf("the saved session %s is not readable (delete it and wait for the old session to expire): %w", path, err)
	}
	if saved.Version != savedSessionVersion {
		return saved, false, fmt.Errorf("the saved session %s has version %d, this program knows version %d", path, saved.Version, savedSessionVersion)
	}
	matches := saved.Servers == servers && saved.ClusterID == clusterID && saved.BrokerID == brokerID && saved.ID != 0
	return saved, matches, nil
}

// RemoveSession deletes the file after the session has been closed.
func RemoveSession(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the saved session: %w", err)
	}
	return nil
}

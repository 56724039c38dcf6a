package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
)

// A backup of the ensemble can be from before the takeover. Restored, it would make production a standby again. So while a
// cluster that has taken over is active, each log directory has a copy of its state.

const openedName = "standby-opened.json"

// noteOpened writes or removes the copies. A full disk must not keep the cluster closed.
func (s *Standby) noteOpened(state *plan.State) {
	if state.Promotion == 0 || state.Promotion < s.lastOpened().Promotion {
		return
	}
	data, _ := json.Marshal(state) // it has only numbers and strings
	for dir := range s.Logs.Directories().Usable {
		var err error
		if path := filepath.Join(dir.Path, openedName); state.Role == plan.Active {
			err = vfs.ReplaceFile(dir.FS, path, data, true)
		} else {
			err = dir.FS.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.Logger.Warn("cannot note the cluster's role on this disk; a restored ensemble could bring an earlier one back", "dir", dir.Path, "error", err)
		}
	}
}

// lastOpened returns the latest of the copies. Without one, its Promotion is 0.
func (s *Standby) lastOpened() (last plan.State) {
	for dir := range s.Logs.Directories().Usable {
		data, unread := vfs.ReadWhile(dir.FS, filepath.Join(dir.Path, openedName), isUnfinishedJSON)
		if state, err := plan.DecodeState(data); unread == nil && err == nil && state.Promotion > last.Promotion {
			last = state
		}
	}
	return last
}

func isUnfinishedJSON(beginning []byte, _ int64) bool {
	return errors.Is(json.NewDecoder(bytes.NewReader(beginning)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
}

// load reads the role at the start, and writes a takeover back that the ensemble has forgotten.
func (s *Standby) load(ctx context.Context) error {
	for opened := s.lastOpened(); ; {
		state, err := s.refresh(ctx)
		if err != nil || state.Promotion >= opened.Promotion {
			return err
		}
		s.Logger.Warn("the data of ZooKeeper are from before this cluster took over; it stays active", "source", opened.Source)
		if err := s.replace(ctx, state, opened); err != nil && !errors.Is(err, registry.ErrBadVersion) {
			return err
		}
	}
}

package api

import (
	"path/filepath"
	"time"

	"golang.org/x/sync/singleflight"

	"understudy/internal/platform/vfs"
)

// volumeWait is how long a request waits for the file system.
const volumeWait = time.Second

// volume is the file system of a log directory. Sizes that are unknown are -1.
type volume struct {
	corrected               bool // see logdir.Directory.Volume
	totalBytes, usableBytes int64
	id                      string
}

func (h *partitionHandlers) readVolume(dir string) volume {
	path, _ := filepath.Abs(dir) // without it, no directory is found
	found := vfs.Volume{Total: -1}
	if d := h.logs.Directories().Find(path); d != nil {
		found = d.Volume()
	}
	if found.Total < 0 { // a file system in memory has no size
		found.Total, found.Usable = vfs.VolumeSize(dir)
	}
	return volume{totalBytes: found.Total, usableBytes: found.Usable, id: vfs.VolumeID(dir), corrected: found.Speculates}
}

// volumes asks file systems that may hang, as NFS does without its server. Requests share one call for each
// directory, because a call that hangs keeps a thread.
type volumes struct{ calls singleflight.Group }

func (v *volumes) describe(dir string, read func(dir string) volume) (found volume, answered bool) {
	select {
	case result := <-v.calls.DoChan(dir, func() (any, error) { return read(dir), nil }):
		return result.Val.(volume), true
	case <-time.After(volumeWait):
		return volume{totalBytes: -1, usableBytes: -1}, false
	}
}

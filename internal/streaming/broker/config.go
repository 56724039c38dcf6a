package broker

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/process/faults"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/wire"
)

// Config has Kafka's keys as plain fields, checked and with their defaults (config.Broker), and
// settings that have no key.
type Config struct {
	*config.Broker

	// SessionFile keeps the id and password of the ZooKeeper session for the next process (mode
	// 0600). The default is a file next to the first log directory. If that cannot be written, it
	// is in the log directory: Apache's broker ignores unknown files there.
	SessionFile string
	// DialZooKeeper opens connections to an ensemble that is part of this process; nil: TCP.
	DialZooKeeper func(ctx context.Context, addr string) (net.Conn, error)
	// FS is the file system of the log directories; nil: the operating system's.
	FS     vfs.FS
	Logger *slog.Logger
	// Archive has the segments in tiered storage; nil: as the keys say.
	Archive archive.Archive
	// Faults are the failures that a test provokes; nil: none.
	Faults *faults.Broker

	Authenticator wire.Authenticator // nil: all clients are anonymous
	Authorizer    access.Authorizer  // nil: all clients may do everything

	electionChunk int           // controller.Settings.Chunk, which the simulator sets
	stopDrainMax  time.Duration // controller.Settings.StopDrainMax, the same
	noFastExpiry  bool          // tests set it: as with Apache's ensemble
}

// sessionFiles returns the possible session files, the preferred one first.
func (c *Config) sessionFiles() []string {
	if c.SessionFile != "" {
		return []string{c.SessionFile}
	}
	var files []string
	for _, dir := range c.LogDirs { // the first one's disk may have failed
		dir = filepath.Clean(dir)
		files = append(files, filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)+".zksession"), filepath.Join(dir, ".zksession"))
	}
	return files
}

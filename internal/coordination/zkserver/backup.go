package zkserver

import (
	"fmt"
	"io"
	"time"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

const (
	// A frozen state can cost as much memory as the tree, so there are few, and not for long.
	backupsMax       = 2
	backupTimeout    = 10 * time.Minute
	backupPieceBytes = 512 << 10
)

// freeze returns the state for a client's backup, and the function that releases it.
func (s *Server) freeze(auth []jute.ID, client string) (state *znode.Snapshot, release func(), code jute.Code) {
	if s.backups.Add(1) > backupsMax {
		s.backups.Add(-1)
		return nil, nil, jute.ThrottledOp
	}
	state = s.member.Freeze()
	release = func() {
		state.Close()
		s.backups.Add(-1)
	}
	if !state.OpenTo(auth) {
		release()
		return nil, nil, jute.NoAuth
	}
	s.log.Info("a client takes a backup", "client", client, "user", users(auth), "zxid", fmt.Sprintf("%#x", int64(state.LastZxid())))
	return state, release, jute.OK
}

// download is the backup that a connection reads. It belongs to the reader.
type download struct {
	content *io.PipeReader // nil: there is none
	offset  int64
}

func (d *download) end() {
	if d.content != nil {
		_ = d.content.Close() // a pipe has no error
	}
	*d = download{}
}

// backUp answers the current request, an OpBackup. The answer replaces the request's body.
func (c *conn) backUp() error {
	r, d := &c.current, jute.NewDecoder(c.current.body)
	switch offset := d.Int64(); {
	case d.Err() != nil:
		r.code = jute.MarshallingError
	case offset == 0:
		c.download.end()
		if err := c.catchUp(); err != nil {
			return err
		}
		r.code = c.beginDownload()
	case offset != c.download.offset: // the client has begun on another connection
		r.code = jute.BadArguments
	}
	if r.code != jute.OK {
		return nil //nolint:nilerr // the client gets the code
	}
	piece, err := io.ReadAll(io.LimitReader(c.download.content, backupPieceBytes))
	c.download.offset += int64(len(piece))
	r.body = append(jute.AppendInt32(nil, int32(len(piece))), piece...)
	return err
}

func (c *conn) beginDownload() jute.Code {
	state, release, code := c.server.freeze(c.current.auth, c.remote)
	if code != jute.OK {
		return code
	}
	content, w := io.Pipe()
	c.download.content = content
	c.server.running.Go(func() {
		late := time.AfterFunc(backupTimeout, func() { _ = content.Close() })
		defer late.Stop()
		err := apache.WriteSnapshot(w, state, c.server.firstList())
		release()
		w.CloseWithError(err)
	})
	return jute.OK
}

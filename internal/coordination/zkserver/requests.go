package zkserver

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/watch"
	"understudy/internal/coordination/znode"
)

// dispatch handles the current request. The reader calls it.
func (c *conn) dispatch() error {
	r := &c.current
	if !c.authenticated() && r.op != jute.OpAuth && r.op != jute.OpSASL {
		c.server.warn("zookeeper client refused: it has not authenticated", "client", c.remote, "schemes", c.server.config.Required)
		r.code, r.final = jute.SessionClosedRequireSASLAuth, true
		c.perform()
		return errLast
	}
	if c.readOnly.Load() && needsQuorum(r.op) {
		r.code = jute.NotReadOnly
		c.perform()
		return nil
	}
	if r.op == jute.OpReconfig && c.server.config.Reconfig.Enabled {
		return c.reconfigure()
	}
	switch r.op {
	case jute.OpCreate, jute.OpCreate2, jute.OpCreateContainer, jute.OpCreateTTL, jute.OpDelete,
		jute.OpSetData, jute.OpSetACL, jute.OpMulti, jute.OpReconfig:
		if c.refusesForRoom() {
			r.code = jute.NotReadOnly
			break
		}
		r.code = znode.ExceedsLimits(r.op, r.body, r.auth, c.server.config.MaxFrameBytes)
		if r.code == jute.OK && c.local != nil {
			return c.writeLocal()
		}
		if r.code == jute.OK {
			c.maybeEndOwner()
			return c.submit(znode.KindOp, c.mu.session)
		}
		c.server.warn("zookeeper write refused: it exceeds a limit", "client", c.remote, "op", r.op, "err", r.code)
	case jute.OpCloseSession:
		return c.closeSession()
	case jute.OpSync:
		return c.sync()
	case jute.OpBackup:
		if err := c.backUp(); err != nil {
			return err
		}
	case jute.OpAuth:
		r.code = c.authenticate(r.body)
		r.final = r.code != jute.OK
	case jute.OpSASL:
		if err := c.logIn(); err != nil {
			return err
		}
	case jute.OpExists, jute.OpGetData, jute.OpGetACL, jute.OpGetChildren, jute.OpGetChildren2, jute.OpMultiRead,
		jute.OpGetEphemerals, jute.OpGetAllChildrenNum, jute.OpPing, jute.OpWhoAmI, jute.OpSetWatches,
		jute.OpSetWatches2, jute.OpAddWatch, jute.OpCheckWatches, jute.OpRemoveWatches:
	default:
		// check outside of a multi, operations that only servers may use (createSession,
		// deleteContainer), and unknown ones.
		r.code, r.final = jute.Unimplemented, true
	}
	c.perform()
	if r.final {
		return errLast
	}
	return nil
}

// refusesForRoom reports whether the current write is refused, so that full disks do not stop the ensemble. Deletions
// continue, and so do the writes of sessions with fast expiry: brokers need them to replace leaders.
func (c *conn) refusesForRoom() bool {
	r := &c.current
	if !c.server.member.LacksRoom() || c.mu.graceMs > 0 || znode.OnlyDeletes(r.op, r.body) { // graceMs is set once, before
		return false
	}
	c.server.warn("zookeeper write refused: the coordinators' disks are full", "client", c.remote, "op", r.op)
	return true
}

// maybeEndOwner performs the first half of a delete with jute.VersionOfLostOwner. The expiry is an entry of its own, which
// older members apply, too. It does nothing if the owner has returned before it.
func (c *conn) maybeEndOwner() {
	r := &c.current
	if r.op != jute.OpDelete || c.mu.graceMs == 0 {
		return
	}
	var request jute.PathVersionRequest
	d := jute.NewDecoder(r.body)
	if request.Decode(&d); d.Err() != nil || request.Version != jute.VersionOfLostOwner {
		return
	}
	var expiry znode.Request
	var lost bool
	if c.server.member.View(func(m *znode.Machine) { expiry, lost = m.ExpiryOfLostOwner(request.Path, r.auth) }); lost {
		c.server.member.Submit(expiry, nil)
	}
}

// closeSession ends the session and the reader. A global session that its client closes without a quorum
// ends by its timeout.
func (c *conn) closeSession() error {
	if c.local != nil || c.readOnly.Load() {
		c.server.local.remove(c.mu.session)
		c.perform()
	} else if err := c.submit(znode.KindCloseSession, c.mu.session); err != nil {
		return err
	}
	return errLast
}

// submit queues a write and then submits it to the ensemble in the name of a session. The order matters:
// the result may come before Submit returns.
func (c *conn) submit(kind znode.Kind, session jute.SessionID) error {
	r := c.current
	r.waits = true
	r.final = kind == znode.KindCloseSession
	r.body = bytes.Clone(r.body)
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return net.ErrClosed
	}
	c.mu.queue.push(r)
	c.mu.Unlock()
	c.server.member.Submit(znode.Request{
		Kind: kind, Session: session, Generation: c.mu.generation, // set once, before
		Xid: r.xid, Op: r.op, Body: r.body, Auth: r.auth, Schemes: c.server.config.Schemes, Options: c.server.options(),
	}, c)
	return nil
}

// options returns the options of a write. Until all members can apply entries with options, there are
// none: a member of an older version would stop at the first one.
func (s *Server) options() znode.Options {
	if s.config.Options == 0 || s.member.CanApply(znode.BatchVersion) {
		return s.config.Options
	}
	s.warn("zoo.cfg has options that wait for other members", "keys", "extendedTypesEnabled, enforceQuota",
		"why", "not all have been reached since the start, or one runs an older version")
	return 0
}

// perform answers the current request, or queues it after unfinished writes.
func (c *conn) perform() { c.server.member.View(c.view) }

// performCurrent is perform under the tree's read lock. For a queued read, the size that its reply
// would have now counts, so that the reader waits before the apply loop has to make more than
// pendingBytesMax of replies.
func (c *conn) performCurrent(m *znode.Machine) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A client with fast expiry learns from its pings whether this member lives, so they overtake its writes.
	if c.mu.queue.Len() == 0 || c.current.op == jute.OpPing && c.mu.graceMs > 0 {
		c.performLocked(m, &c.current)
		return
	}
	r := c.current
	r.body = bytes.Clone(r.body)
	r.replyBytes = m.ReplyBytes(r.op, r.body)
	c.mu.queue.push(r)
}

// sync waits until everything that was committed on any member when the sync came has been applied
// here. Later requests are not read in the meantime: a read must not be performed before the sync,
// nor a write before an earlier read.
func (c *conn) sync() error {
	c.flush()
	c.current.body = bytes.Clone(c.current.body)
	d := jute.NewDecoder(c.current.body)
	if !hasString(&d) {
		c.current.code = jute.MarshallingError
		c.perform()
		return nil
	}
	c.current.body = c.current.body[:len(c.current.body)-len(d.Rest())] // the reply repeats the path
	c.server.member.Barrier(c, c.barrier)
	if c.stepped {
		return errSyncing
	}
	select {
	case ok := <-c.synced:
		return c.syncEnds(ok)
	case <-c.done:
		return net.ErrClosed
	}
}

// catchUp waits until the connection's earlier requests are answered, and everything that is committed
// has been applied here. The reader calls it before work that does not go through the log.
func (c *conn) catchUp() error {
	c.drain()
	return c.server.catchUp(c.done)
}

// drain waits until the connection's earlier requests are answered, or it is closed.
func (c *conn) drain() {
	c.flush()
	c.mu.Lock()
	for c.mu.queue.Len() > 0 && !c.mu.closed {
		c.mu.moved.Wait()
	}
	c.mu.Unlock()
}

func (s *Server) catchUp(cancelled <-chan struct{}) error {
	synced := make(chan bool, 1)
	s.member.Barrier(nil, func(ok bool) { synced <- ok })
	select {
	case ok := <-synced:
		if !ok {
			return errNoQuorum
		}
		return nil
	case <-cancelled:
		return net.ErrClosed
	}
}

// errSyncing makes a Stepped call syncEnds when the barrier has answered.
var errSyncing = errors.New("sync in progress")

// syncEnds answers the sync that is the current request.
func (c *conn) syncEnds(ok bool) error {
	if !ok {
		return errors.New("sync: no quorum")
	}
	c.server.member.View(c.view)
	return nil
}

func hasString(d *jute.Decoder) bool {
	d.StringView()
	return d.Err() == nil
}

// performLocked answers a request from the present tree. The caller also holds the tree's lock, for
// reading or writing.
func (c *conn) performLocked(m *znode.Machine, r *request) {
	if c.mu.closed || c.mu.last {
		return
	}
	zxid := m.LastZxid()
	if r.code != jute.OK {
		switch r.code {
		case jute.Unimplemented:
			zxid = -1
		case jute.AuthFailed, jute.SessionClosedRequireSASLAuth:
			zxid = 0
		}
		c.replyLocked(r, zxid, r.code, r.body)
		c.mu.last = r.final
		return
	}
	switch r.op {
	case jute.OpPing:
		pong := *r // statistics use the xid that the client sent
		pong.xid = jute.XidPing
		code := jute.OK
		if c.mu.graceMs > 0 && c.server.member.Stalled() { // other clients would not expect an error
			code = jute.OperationTimeout
		}
		c.replyLocked(&pong, zxid, code, nil)
		c.mu.stats.lastXid(r.xid)
	case jute.OpAuth:
		c.replyLocked(r, 0, jute.OK, nil)
	case jute.OpSASL:
		c.replyLocked(r, 0, jute.OK, r.body)
	case jute.OpCloseSession: // of a local or read-only session
		c.replyLocked(r, zxid, jute.OK, nil)
		c.mu.last = true
	case jute.OpSync, jute.OpBackup, jute.OpMulti: // the body is the reply
		c.replyLocked(r, zxid, jute.OK, r.body)
	case jute.OpReconfig:
		data, stat, _ := m.GetData(jute.ConfigPath)
		c.replyLocked(r, zxid, jute.OK, stat.Append(jute.AppendBuffer(nil, data)))
	case jute.OpWhoAmI:
		c.replyLocked(r, zxid, jute.OK, whoAmI(r.auth))
	case jute.OpSetWatches, jute.OpSetWatches2:
		c.setWatchesLocked(m, r, zxid)
	case jute.OpAddWatch, jute.OpCheckWatches, jute.OpRemoveWatches:
		c.watchOpLocked(r, zxid)
	default:
		c.readLocked(m, r, zxid)
	}
}

const replyHeaderBytes = 16

// readLocked reads from the tree directly into the output.
func (c *conn) readLocked(m *znode.Machine, r *request, zxid jute.Zxid) {
	start := len(c.mu.out)
	header := jute.ReplyHeader{Xid: r.xid, Zxid: zxid}
	out := header.Append(jute.BeginFrame(c.mu.out))
	out, code, registration := m.AppendRead(out, r.op, r.body, r.auth, c.mu.session)
	if registration.Kind != watch.None && !c.register(registration) {
		out, code = out[:start+4+replyHeaderBytes], jute.ThrottledOp
	}
	binary.BigEndian.PutUint32(out[start+replyHeaderBytes:], uint32(code)) // the header's last field, after the length
	if code == jute.OK {
		out = c.server.withMembers(m, out, start+4+replyHeaderBytes, r)
		if r.op == jute.OpExists && c.mu.graceMs > 0 {
			request := jute.NewDecoder(r.body)
			out = jute.AppendOwnerState(out, m.OwnerState(request.StringView()))
		}
	}
	c.mu.out = jute.EndFrame(out, start)
	c.mu.stats.replied(r, zxid, len(c.mu.out)-start-4)
}

// register adds the watch of a read; false if the connection has too many watches.
func (c *conn) register(r znode.WatchRegistration) (added bool) {
	added = true
	c.watch(func(t *watch.Table[*conn]) {
		if added = t.Bytes(c) < c.server.watchBytesMax; added {
			t.Add(r.Kind, r.Path, c)
		}
	})
	return added
}

// watch changes the table of watches, unless the connection is closed.
func (c *conn) watch(change func(*watch.Table[*conn])) {
	c.server.watches.Lock()
	defer c.server.watches.Unlock()
	if !c.unwatched {
		change(c.server.watches.table)
	}
}

func (c *conn) setWatchesLocked(m *znode.Machine, r *request, zxid jute.Zxid) {
	var request jute.SetWatches
	d := jute.NewDecoder(r.body)
	if r.op == jute.OpSetWatches2 {
		request.Decode(&d)
	} else {
		request.DecodeOneShot(&d)
		request.Persistent, request.PersistentRecursive = []string{}, []string{} // as if the client had sent empty lists
	}
	if d.Err() != nil {
		c.replyLocked(r, zxid, jute.MarshallingError, nil)
		return
	}
	var missed []jute.WatcherEvent
	code := jute.OK
	c.watch(func(t *watch.Table[*conn]) {
		if code = jute.ThrottledOp; t.Bytes(c) < c.server.watchBytesMax {
			missed, code = t.Restore(nil, &request, c, m.NodeZxids)
		}
	})
	for i := range missed {
		if m.CheckRead(missed[i].Path, c.mu.auth) != jute.NoAuth {
			c.mu.out = appendEvent(c.mu.out, &missed[i], -1)
		}
	}
	c.replyLocked(r, zxid, code, nil)
}

func (c *conn) watchOpLocked(r *request, zxid jute.Zxid) {
	var add jute.AddWatchRequest
	var which jute.WatcherRequest
	d := jute.NewDecoder(r.body)
	if r.op == jute.OpAddWatch {
		add.Decode(&d)
	} else {
		which.Decode(&d)
	}
	code := jute.MarshallingError
	var body []byte
	if d.Err() == nil {
		c.watch(func(t *watch.Table[*conn]) {
			switch {
			case r.op == jute.OpAddWatch && t.Bytes(c) >= c.server.watchBytesMax:
				code = jute.ThrottledOp
			case r.op == jute.OpAddWatch:
				code, body = t.AddWatch(&add, c), []byte{0, 0, 0, 0}
			case r.op == jute.OpCheckWatches:
				code = t.Check(which.Type, which.Path, c)
			default:
				code = t.Remove(which.Type, which.Path, c)
			}
		})
	}
	c.replyLocked(r, zxid, code, body)
}

func whoAmI(auth []jute.ID) []byte {
	response := jute.WhoAmIResponse{Clients: make([]jute.ClientInfo, len(auth))}
	for i, id := range auth {
		response.Clients[i] = jute.ClientInfo{Scheme: id.Scheme, User: userOf(id)}
	}
	return response.Append(nil)
}

// userOf returns an identity without its password.
func userOf(id jute.ID) string {
	if id.Scheme != znode.SchemeDigest {
		return id.ID
	}
	user, _, _ := strings.Cut(id.ID, ":")
	return user
}

func appendEvent(dst []byte, event *jute.WatcherEvent, zxid jute.Zxid) []byte {
	start := len(dst)
	header := jute.ReplyHeader{Xid: jute.XidNotification, Zxid: zxid}
	return jute.EndFrame(event.Append(header.Append(jute.BeginFrame(dst))), start)
}

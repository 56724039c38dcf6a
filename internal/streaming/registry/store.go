package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
)

// Store is the part of a ZooKeeper client that the registry uses. *zkclient.Client implements it.
type Store interface {
	Do(ctx context.Context, op zkclient.Op) zkclient.Result
	// DoAll executes operations in order, pipelined. If the connection is lost, the operations
	// without a response get zkclient.ErrConnectionLoss, and the client does not repeat them.
	DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result
	Session() zkclient.Session
}

// Errors that callers test for with errors.Is.
var (
	ErrNoNode     error = jute.NoNode
	ErrNodeExists error = jute.NodeExists
	ErrBadVersion error = jute.BadVersion
	ErrNotEmpty   error = jute.NotEmpty
	// ErrBeingDeleted: an earlier topic of this name is still marked for deletion.
	ErrBeingDeleted = errors.New("the topic of this name is being deleted")
	// ErrControllerMoved: a fenced write has failed because another controller has been elected.
	ErrControllerMoved = refusal.New(kerr.NotController, "another controller has been elected")
	// ErrNoController: a change of configuration needs an active controller, on whose znode it
	// depends.
	ErrNoController = errors.New("no active controller")
	// ErrTooLarge: the ensemble would close the connection instead of executing the request.
	ErrTooLarge = errors.New("too large for ZooKeeper")
)

// Fence is the controller epoch that a controller has won. Each of its writes is a transaction that
// first checks the version of /controller_epoch.
type Fence struct {
	Epoch   cluster.ControllerEpoch
	Version int32 // data version of /controller_epoch after the election
}

// OpKind is the kind of an Op.
type OpKind uint8

// The operations of Execute.
const (
	OpGet      OpKind = iota + 1
	OpExists          // ErrNoNode if the znode does not exist; sets a watch in both cases
	OpChildren        // sorted
	OpCreate          // a persistent znode
	OpSet
	OpDelete
	OpDeleteTree // with all descendants, after the other operations of the batch; no error if it does not exist
)

func (k OpKind) String() string {
	names := [...]string{"?", "get", "exists", "children", "create", "set", "delete", "delete tree"}
	if int(k) < len(names) {
		return names[k]
	}
	return "?"
}

// Op is one read or write of a znode. The controller's core returns them as values.
type Op struct {
	Kind    OpKind
	Path    string
	Data    []byte
	Version int32 // of set and delete: the expected version, or AnyVersion
	Watch   bool  // of reads: set a watch
}

// AnyVersion matches every version.
const AnyVersion int32 = -1

// IsWrite reports whether the operation changes znodes.
func (op *Op) IsWrite() bool { return op.Kind >= OpCreate }

func (op *Op) String() string { return op.Kind.String() + " " + op.Path }

// OpResult is the outcome of one Op.
type OpResult struct {
	Err      error // nil, one of the errors above, or the client's error
	Data     []byte
	Version  int32 // data version of the znode, after the write if the operation is one
	Czxid    int64
	Mzxid    int64 // of the last change of the data
	CtimeMs  int64
	MtimeMs  int64
	Owner    int64 // the session that owns an ephemeral znode; 0 for others
	Children []string
}

// Registry reads and writes cluster state. Its methods may be called concurrently.
type Registry struct {
	*session
	synced *atomic.Bool // nil unless this is a view from Synced
	fence  *Fence       // nil unless this is a view from Fenced
	logger *slog.Logger
	// RequestBytesMax is the ensemble's jute.maxbuffer. The registry refuses larger requests. The
	// ensemble would close the connection, and the registry would repeat the request until its
	// context ends.
	RequestBytesMax int
	// Runner is the clock of the operations that wait.
	Runner background.Runner
}

// session is the state that a registry shares with its views.
type session struct {
	store       atomic.Pointer[storeBox] // replaced after the session has expired
	syncing     *background.Turn         // is held during a sync, and guards syncsDone
	syncsBegun  atomic.Uint64
	syncsDone   uint64           // the number of the last one that has succeeded
	contending  *background.Turn // is held by a change that has met a conflict
	readingMany *background.Turn // see readInParts
}

type storeBox struct{ Store }

// New returns a registry that uses a connected client.
func New(store Store, logger *slog.Logger) *Registry {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	r := &Registry{
		session: &session{syncing: background.NewTurn(), contending: background.NewTurn(), readingMany: background.NewTurn()},
		logger:  logger, RequestBytesMax: jute.DefaultMaxBuffer, Runner: background.New(),
	}
	r.Attach(store)
	return r
}

// Attach replaces the client after the old one's session has expired. Calls in progress end with
// the error of the old client.
func (r *Registry) Attach(store Store) { r.store.Store(&storeBox{store}) }

// Execute executes operations in order, pipelined, and returns a result for each. With a fence, all
// writes fail with ErrControllerMoved if another controller has been elected. If the connection is
// lost, Execute repeats the operations without a response until ctx ends.
func (r *Registry) Execute(ctx context.Context, fence *Fence, ops []Op) []OpResult {
	if fence != nil {
		r = r.Fenced(*fence)
	}
	raw := make([]zkclient.Op, 0, len(ops))
	at := make([]int, 0, len(ops)) // raw[i] is for ops[at[i]]
	var trees []int
	for i := range ops {
		if ops[i].Kind == OpDeleteTree {
			trees = append(trees, i)
			continue
		}
		raw, at = append(raw, ops[i].request()), append(at, i)
	}
	out := make([]OpResult, len(ops))
	if len(raw) > 0 {
		replies := r.doAll(ctx, raw)
		for i := range replies {
			out[at[i]] = toResult(&replies[i])
		}
	}
	if len(trees) > 0 {
		roots := make([]string, len(trees))
		for i, at := range trees {
			roots[i] = ops[at].Path
		}
		for i, err := range r.deleteTrees(ctx, fence, roots) {
			out[trees[i]].Err = err
		}
	}
	return out
}

func (op *Op) request() zkclient.Op {
	switch op.Kind {
	case OpGet:
		return zkclient.GetData(op.Path, op.Watch)
	case OpExists:
		return zkclient.Exists(op.Path, op.Watch)
	case OpChildren:
		return zkclient.Children(op.Path, op.Watch)
	case OpCreate:
		return zkclient.Create(op.Path, op.Data, zkclient.Persistent)
	case OpSet:
		return zkclient.SetData(op.Path, op.Data, op.Version)
	case OpDelete:
		return zkclient.Delete(op.Path, op.Version)
	}
	panic(fmt.Sprintf("registry: operation kind %d on %s", op.Kind, op.Path))
}

func toResult(reply *zkclient.Result) OpResult {
	out := OpResult{Err: reply.Err}
	out.Data, out.Children = reply.Data, reply.Children
	out.Version, out.Czxid, out.Mzxid = reply.Stat.Version, int64(reply.Stat.Czxid), int64(reply.Stat.Mzxid)
	out.CtimeMs, out.MtimeMs, out.Owner = reply.Stat.Ctime, reply.Stat.Mtime, int64(reply.Stat.EphemeralOwner)
	slices.Sort(out.Children)
	return out
}

// doAll repeats the operations whose connection was lost, until ctx ends. This is no busy loop:
// while the client has no connection, it queues requests.
func (r *Registry) doAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	store := r.store.Load()
	results := make([]zkclient.Result, len(ops))
	waiting := make([]int, 0, len(ops)) // operations without a response
	for i := range ops {
		if err := r.syncBefore(ctx, &ops[i]); err != nil {
			return slices.Repeat([]zkclient.Result{{Err: err}}, len(ops))
		}
		if results[i].Err = r.checkSize(&ops[i]); results[i].Err == nil {
			waiting = append(waiting, i)
		}
	}
	for len(waiting) > 0 {
		sending := make([]zkclient.Op, len(waiting))
		for i, index := range waiting {
			sending[i] = r.withFence(ops[index])
		}
		var lost []int
		for i, result := range store.DoAll(ctx, sending) {
			results[waiting[i]] = r.withoutFence(&ops[waiting[i]], result)
			if errors.Is(result.Err, zkclient.ErrConnectionLoss) && ctx.Err() == nil {
				lost = append(lost, waiting[i])
			}
		}
		waiting = lost
	}
	return results
}

// do is doAll for one operation.
func (r *Registry) do(ctx context.Context, op zkclient.Op) zkclient.Result {
	for {
		result := r.doOnce(ctx, op)
		if !errors.Is(result.Err, zkclient.ErrConnectionLoss) || ctx.Err() != nil {
			return result
		}
	}
}

// doOnce does not repeat an operation whose connection was lost.
func (r *Registry) doOnce(ctx context.Context, op zkclient.Op) zkclient.Result {
	if err := r.checkSize(&op); err != nil {
		return zkclient.Result{Err: err}
	}
	if err := r.syncBefore(ctx, &op); err != nil {
		return zkclient.Result{Err: err}
	}
	return r.withoutFence(&op, r.store.Load().Do(ctx, r.withFence(op)))
}

func (r *Registry) checkSize(op *zkclient.Op) error {
	size := requestBytes(op)
	if r.fence != nil {
		size += 2*opOverhead + len(PathControllerEpoch)
	}
	if size > r.RequestBytesMax {
		return refusal.Wrap(kerr.PolicyViolation,
			fmt.Errorf("%w: the request has %d bytes, and the ensemble takes %d (its jute.maxbuffer, which understudy.zookeeper.request.max.bytes must repeat)",
				ErrTooLarge, size, r.RequestBytesMax))
	}
	return nil
}

// writeError returns the error of a write to a path with a name from a client. Some names cannot be
// those of znodes: the client gets INVALID_REQUEST for them.
func writeError(path string, err error) error {
	if errors.Is(err, jute.BadArguments) {
		return refusal.New(kerr.InvalidRequest, "ZooKeeper cannot store this name")
	}
	return fmt.Errorf("write %s: %w", path, err)
}

// opOverhead covers the headers, flags and the ACL of an operation.
const opOverhead = 100

// requestBytes returns the size of a request, or a little more.
func requestBytes(op *zkclient.Op) int {
	size := opOverhead + len(op.Path) + len(op.Data)
	for i := range op.Ops {
		size += requestBytes(&op.Ops[i])
	}
	return size
}

// partMax is how many reads of a large batch are in flight. A member serves a session in order, so an election waits for them.
const partMax = 250

// readInParts is Execute for reads whose number grows with the cluster. Large batches take turns.
func (r *Registry) readInParts(ctx context.Context, ops []Op) []OpResult {
	if len(ops) <= partMax {
		return r.Execute(ctx, nil, ops)
	}
	results := make([]OpResult, 0, len(ops))
	for part := range slices.Chunk(ops, partMax) {
		if !r.readingMany.Take(ctx, r.Runner) {
			return append(results, slices.Repeat([]OpResult{{Err: ctx.Err()}}, len(ops)-len(results))...)
		}
		results = append(results, r.Execute(ctx, nil, part)...)
		r.readingMany.Pass()
	}
	return results
}

// child is a znode as contents returns it.
type child struct {
	name, path string
	OpResult
}

// contents reads the children of a znode. watch sets a watch on their list.
func (r *Registry) contents(ctx context.Context, parent string, watch bool) ([]child, error) {
	return r.someContents(ctx, parent, watch, func(string) bool { return true })
}

// someContents is contents for the children whose paths are wanted.
func (r *Registry) someContents(ctx context.Context, parent string, watch bool, wanted func(path string) bool) ([]child, error) {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: parent, Watch: watch}})[0]
	if listing.Err != nil {
		return nil, fmt.Errorf("list %s: %w", parent, listing.Err)
	}
	listing.Children = slices.DeleteFunc(listing.Children, func(name string) bool { return !wanted(parent + "/" + name) })
	ops := make([]Op, len(listing.Children))
	for i, name := range listing.Children {
		ops[i] = Op{Kind: OpGet, Path: parent + "/" + name}
	}
	var children []child
	for i, result := range r.Execute(ctx, nil, ops) {
		switch {
		case result.Err == nil:
			children = append(children, child{listing.Children[i], ops[i].Path, result})
		case !errors.Is(result.Err, ErrNoNode): // deleted since the listing
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
	}
	return children, nil
}

// createRecursive creates a znode. It also creates missing parents, with null data
// (KafkaZkClient.createRecursive).
func (r *Registry) createRecursive(ctx context.Context, path string, data []byte) error {
	result := r.do(ctx, zkclient.Create(path, data, zkclient.Persistent))
	if !errors.Is(result.Err, ErrNoNode) {
		return result.Err
	}
	if err := r.ensure(ctx, ancestors(path)); err != nil {
		return err
	}
	return r.do(ctx, zkclient.Create(path, data, zkclient.Persistent)).Err
}

// ancestors returns the znodes above one, from the top, without the root.
func ancestors(path string) (paths []string) {
	for i := 1; i < len(path); i++ {
		if path[i] == '/' {
			paths = append(paths, path[:i])
		}
	}
	return paths
}

// DeleteTree deletes znodes with all their descendants. It is no error if a znode does not exist.
func (r *Registry) DeleteTree(ctx context.Context, fence *Fence, roots ...string) error {
	return errors.Join(r.deleteTrees(ctx, fence, roots)...)
}

// deleteTrees is DeleteTree with an error for each root. It lists the descendants of all roots level
// by level, one batch each, and deletes them in one more.
func (r *Registry) deleteTrees(ctx context.Context, fence *Fence, roots []string) []error {
	type node struct {
		path string
		root int
	}
	errs := make([]error, len(roots))
	level := make([]node, len(roots))
	for i, path := range roots {
		level[i] = node{path, i}
	}
	var all []node // parents before children
	for len(level) > 0 {
		all = append(all, level...)
		ops := make([]Op, len(level))
		for i := range level {
			ops[i] = Op{Kind: OpChildren, Path: level[i].path}
		}
		var next []node
		for i, result := range r.Execute(ctx, nil, ops) {
			at := level[i]
			if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
				errs[at.root] = fmt.Errorf("list %s: %w", at.path, result.Err)
			}
			for _, child := range result.Children {
				next = append(next, node{strings.TrimSuffix(at.path, "/") + "/" + child, at.root})
			}
		}
		level = next
	}
	all = slices.DeleteFunc(all, func(n node) bool { return errs[n.root] != nil })
	slices.Reverse(all)
	ops := make([]Op, len(all))
	for i := range all {
		ops[i] = Op{Kind: OpDelete, Path: all[i].path, Version: AnyVersion}
	}
	for i, result := range r.Execute(ctx, fence, ops) {
		if root := all[i].root; errs[root] == nil && result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
			errs[root] = fmt.Errorf("delete %s: %w", all[i].path, result.Err)
		}
	}
	return errs
}

package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
)

type znodePage struct {
	pager
	Path   string
	Tree   branch
	Data   content
	Secret bool // the data have passwords
	Stat   []statRow
	Hidden string // why there are no data
}

type statRow struct{ Name, Value, About string }

// Larger znodes are not read again every second.
const (
	liveChildrenMax = 1000
	liveBytesMax    = 64 << 10
)

func showZnode(ctx context.Context, r *request) (*page, error) {
	if err := r.maySeeZnodes(ctx); err != nil {
		return nil, err
	}
	session, err := r.viewer.session(ctx)
	if err != nil {
		return nil, err
	}
	at := path.Clean("/" + r.PathValue("path"))
	results := session.DoAll(ctx, []zkclient.Op{zkclient.GetData(at, false), zkclient.Children(at, false)})
	data, children := results[0], results[1]
	switch {
	case errors.Is(data.Err, jute.NoNode):
		return nil, notFound("There is no znode %s.", at)
	case data.Err != nil && !errors.Is(data.Err, jute.NoAuth):
		return nil, data.Err
	}
	z := znodePage{Path: at}
	if data.Err != nil {
		z.Hidden = "Its ACL does not let this console read the data."
	} else {
		z.Secret = admin.IsSecretZnode(at) && len(data.Data) > 0
		if !z.Secret {
			z.Data = newContent(data.Data[:min(len(data.Data), clipLong)], len(data.Data))
		}
		z.Stat = statRows(&data.Stat)
	}
	matches := search(r.URL.Query().Get("q"))
	names := slices.DeleteFunc(children.Children, func(name string) bool { return !matches(name) })
	slices.Sort(names)
	names, z.pager = paged(r, names, len(children.Children))
	z.Tree = treeAround(ctx, session, branch{Path: at, Current: true, Below: branches(ctx, session, at, names)})
	return &page{Title: at, Section: "znodes", Live: z.All <= liveChildrenMax && z.Data.Size <= liveBytesMax, Body: z}, nil
}

// maySeeZnodes protects znodes, which the console reads with the rights of its server and not with those of the user.
func (r *request) maySeeZnodes(ctx context.Context) error {
	if !r.access.public && r.viewer.user == "" && !r.access.hasUsers.Load() {
		if s := r.viewer.get(ctx, registeredPart); s.errs[registeredPart] != nil || len(s.registered) == 0 {
			return s.errs[registeredPart] // no broker can be asked, as in an ensemble without Kafka
		}
	}
	s := r.viewer.get(ctx, rightsPart)
	if s.errs[rightsPart] == nil && !s.mayAlter {
		return &pageError{http.StatusForbidden, "Only users who may alter the cluster can see the znodes: " +
			"they show the topics and settings of everybody."}
	}
	return s.errs[rightsPart]
}

func statRows(s *jute.Stat) []statRow {
	date := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000") }
	owner := "none"
	if s.EphemeralOwner != 0 {
		owner = fmt.Sprintf("0x%x", uint64(s.EphemeralOwner))
	}
	return []statRow{
		{"ctime", date(s.Ctime), "created"}, {"mtime", date(s.Mtime), "data changed"},
		{"version", fmt.Sprint(s.Version), "changes of the data"}, {"cversion", fmt.Sprint(s.Cversion), "changes of the children"},
		{"aversion", fmt.Sprint(s.Aversion), "changes of the ACL"},
		{"czxid", fmt.Sprintf("0x%x", uint64(s.Czxid)), "transaction that created it"},
		{"mzxid", fmt.Sprintf("0x%x", uint64(s.Mzxid)), "transaction that last changed the data"},
		{"pzxid", fmt.Sprintf("0x%x", uint64(s.Pzxid)), "transaction that last changed the children"},
		{"ephemeralOwner", owner, "session that it ends with"}, {"dataLength", fmt.Sprint(s.DataLength), "bytes"},
		{"numChildren", fmt.Sprint(s.NumChildren), ""},
	}
}

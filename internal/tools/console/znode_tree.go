package console

import (
	"context"
	"errors"
	"net/url"
	"path"
	"slices"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// branch is a znode in the tree of a page.
type branch struct {
	Path    string
	Stat    jute.Stat
	Current bool     // the page is about it
	Below   []branch // the children that are shown
}

// How much of the tree around a znode is shown.
const (
	levelsMax   = 10
	siblingsMax = 20
)

func (b branch) Name() string { return path.Base(b.Path) }

func (b branch) URL() string { return znodeURL(b.Path) }

// treeAround puts a branch among its siblings and below its parents. Many siblings are neither read nor shown.
func treeAround(ctx context.Context, session *zkclient.Client, tree branch) branch {
	tree.Stat = session.Do(ctx, zkclient.Exists(tree.Path, false)).Stat
	for level := 0; level < levelsMax && tree.Path != "/"; level++ {
		parent := branch{Path: path.Dir(tree.Path)}
		parent.Stat = session.Do(ctx, zkclient.Exists(parent.Path, false)).Stat
		if parent.Stat.NumChildren <= siblingsMax {
			names := session.Do(ctx, zkclient.Children(parent.Path, false)).Children
			parent.Below = branches(ctx, session, parent.Path, slices.DeleteFunc(names, func(name string) bool { return name == tree.Name() }))
		}
		parent.Below = append(parent.Below, tree)
		slices.SortFunc(parent.Below, func(a, b branch) int { return strings.Compare(a.Path, b.Path) })
		tree = parent
	}
	return tree
}

// branches returns some children of a znode, without those that have been deleted since.
func branches(ctx context.Context, session *zkclient.Client, parent string, names []string) []branch {
	ops := make([]zkclient.Op, len(names))
	for i, name := range names {
		ops[i] = zkclient.Exists(path.Join(parent, name), false)
	}
	var found []branch
	for i, result := range session.DoAll(ctx, ops) {
		if !errors.Is(result.Err, jute.NoNode) {
			found = append(found, branch{Path: path.Join(parent, names[i]), Stat: result.Stat})
		}
	}
	return found
}

func znodeURL(at string) string {
	names := strings.Split(at, "/")
	for i := range names {
		names[i] = url.PathEscape(names[i])
	}
	return "/znodes" + strings.Join(names, "/")
}

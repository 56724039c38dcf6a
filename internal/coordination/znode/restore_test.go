package znode

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
)

// wideTree has nodes of many sizes, so that the blocks of its snapshot end within all kinds of field.
func wideTree(parents, children int) *Imported {
	root := &Imported{ACL: jute.OpenACL}
	for i := range parents {
		parent := &Imported{Name: fmt.Sprint("p", i), ACL: jute.OpenACL}
		parent.Stat.Cversion = int32(i << 26) // the later counters have wrapped around
		for j := range children {
			stat := jute.Stat{Czxid: jute.Zxid(1<<40 + j), Ctime: 1 << 41}
			parent.Children = append(parent.Children, &Imported{Name: fmt.Sprint(j), Data: make([]byte, (i+j)%13), ACL: jute.OpenACL, Stat: stat})
		}
		root.Children = append(root.Children, parent)
	}
	return root
}

func TestRestoredTreeFindsEveryNode(t *testing.T) {
	const parents, children = 50, 1000
	imported, err := Import(wideTree(parents, children), nil, 1<<41)
	must.NoError(t, err)
	frozen := imported.Freeze()
	defer frozen.Close()
	var file bytes.Buffer
	if _, err := frozen.WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(&file)
	if err != nil || restored.Checksum() != imported.Checksum() {
		t.Fatalf("the state differs: %v", err)
	}
	for i := range parents {
		for j := range children + 1 {
			path := fmt.Sprintf("/p%d/%d", i, j)
			if id := restored.tree.lookup(path); (id != 0) != (j < children) || id != 0 && restored.tree.path(id) != path {
				t.Fatalf("%s is node %d", path, id)
			}
		}
	}
}

func TestTwoChildrenOfOneNameAreRefused(t *testing.T) {
	root := wideTree(3, 1000)
	root.Children[1].Children[900].Name = "17"
	if _, err := Import(root, nil, 1<<41); !strings.Contains(fmt.Sprint(err), `two children called "17"`) {
		t.Error(err)
	}
}

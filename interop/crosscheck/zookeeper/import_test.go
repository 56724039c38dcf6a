package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/jute"
	"understudy/internal/tools/fleet"
)

// TestImport lets a coordinator continue with the data directory of an Apache ZooKeeper server that
// was killed or stopped. Each byte that clients can read of the tree must be the same as after a
// restart of Apache's server, and the session must continue.
func TestImport(t *testing.T) {
	apache := foreign.Apache(t)
	for i, seed := range seeds() {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			p := &pair{dir: t.TempDir()}
			defer p.stop()
			ctx := harness.Limited(t)
			var err error
			if p.apache, err = p.start(ctx, "apache", 1, apache); err != nil {
				t.Fatal(err)
			}
			s, node := p.apache, p.fleets[0].Members[0]
			for _, st := range generate(seed, operations/4, false) {
				s.perform(&st)
			}
			if i%2 == 0 {
				node.Kill()
			} else if err := node.Stop(ctx); err != nil {
				t.Fatal(err)
			}
			files := filepath.Join(node.DataDir(), "version-2")
			kept := filepath.Join(t.TempDir(), "version-2")
			if err := os.CopyFS(kept, os.DirFS(files)); err != nil {
				t.Fatal(err)
			}
			want := s.continued(ctx, t, node)
			node.Kill()
			if err := errors.Join(os.RemoveAll(files), os.CopyFS(files, os.DirFS(kept))); err != nil {
				t.Fatal(err)
			}
			node.Use(fleet.Understudy(program, ""))
			got := s.continued(ctx, t, node)
			paths := maps.Clone(want)
			maps.Copy(paths, got)
			for _, path := range slices.Sorted(maps.Keys(paths)) {
				// Apache's counts of nested quotas depend on when it wrote the last snapshot.
				if got[path] != want[path] && !strings.HasSuffix(path, "/zookeeper_stats") {
					t.Errorf("%s\ngot  %s\nwant %s", path, got[path], want[path])
				}
			}
		})
	}
}

// continued starts a server again, re-attaches the walker's session, and returns the tree.
func (s *side) continued(ctx context.Context, t *testing.T, node *fleet.Node) map[string]string {
	t.Helper()
	if err := node.Start(ctx); err != nil {
		t.Fatal(err)
	}
	var seen []string
	s.connect(&s.walker, hello{timeout: longTimeout, readOnly: []byte{0}, seen: seenAll}, nil, &seen)
	if last := seen[len(seen)-1]; !strings.Contains(last, "the same password") {
		t.Fatalf("the session does not continue: %s", last)
	}
	for _, user := range users {
		s.exchange(&s.walker, []request{authRequest("digest", user)}, &seen)
	}
	return s.dump(t)
}

// dump returns the bytes that the walker reads of each node: data, Stat and ACL.
func (s *side) dump(t *testing.T) map[string]string {
	content := map[string]string{}
	var visit func(path string)
	visit = func(path string) {
		body := (&jute.PathWatchRequest{Path: path}).Append(nil)
		for _, op := range []jute.OpCode{jute.OpGetData, jute.OpGetACL} {
			_, _ = s.walker.conn.Write(s.appendRequest(nil, &request{xid: 1, op: op, body: body})) // a failure shows when reading
			frame, err := s.walker.frame()
			if err != nil {
				t.Fatalf("%s: %v", path, err)
			}
			d := jute.NewDecoder(frame)
			var h jute.ReplyHeader
			h.Decode(&d)
			content[path] += fmt.Sprintf("%d %x ", h.Err, d.Rest())
		}
		for _, child := range s.children(path) {
			visit(strings.TrimSuffix(path, "/") + "/" + child)
		}
	}
	visit("/")
	return content
}

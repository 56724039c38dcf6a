package doctor_test

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// dropRoot sets the fsuid of this thread to 65534, so that file permissions also apply to a test that runs as root.
func dropRoot() (undo func()) {
	runtime.LockOSThread()
	_ = syscall.Setfsuid(65534)
	return func() {
		_ = syscall.Setfsuid(os.Geteuid())
		runtime.UnlockOSThread()
	}
}

func TestDoctorNamesTheUserWhoMayNotReadMyid(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "zoo.cfg")
	must.NoError(t, os.WriteFile(path, []byte("initLimit=5\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\ndataDir="+dir), 0o644))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "myid"), []byte("1"), 0))
	for _, open := range []string{filepath.Dir(dir), dir, path} {
		must.NoError(t, os.Chmod(open, 0o755))
	}
	defer dropRoot()()
	found, err := doctor.DiagnoseFile(path)
	if err != nil || len(found) != 1 || !strings.Contains(found[0].Problem, "as this user: myid") {
		t.Errorf("%v, %v", found, err)
	}
}

func TestDoctorNamesTheUserWhoMayNotWriteLogs(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "server.properties")
	logs := filepath.Join(dir, "logs")
	must.NoError(t, os.WriteFile(path, []byte("listeners=PLAINTEXT://127.0.0.1:0\nzookeeper.connect=127.0.0.1:1\nlog.dirs="+logs), 0o644))
	must.NoError(t, os.Mkdir(logs, 0o555))
	for _, open := range []string{filepath.Dir(dir), dir, path} {
		must.NoError(t, os.Chmod(open, 0o755))
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // there is no ensemble to wait for
	defer dropRoot()()
	found := doctor.CheckStart(ctx, path)
	if len(found) == 0 || !strings.Contains(found[0].Problem, "as this user: log directory "+logs) {
		t.Errorf("%v", found)
	}
}

// TestDoctorNamesUnreadableFiles takes the permissions from each file and folder of a broker and a coordinator in turn.
func TestDoctorNamesUnreadableFiles(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: data})
	must.NoError(t, err)
	client, err := admin.Connection{Servers: cluster.Kafka()[0]}.Connect(t.Output())
	must.NoError(t, err)
	must.NoError(t, admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "orders"}))
	must.NoError(t, client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	client.Close()
	must.NoError(t, cluster.Stop(context.Background()))

	walk := func(root string, visit func(path string)) {
		must.NoError(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			visit(path)
			return err
		}))
	}
	walk(filepath.Dir(data), func(path string) { must.NoError(t, os.Chmod(path, 0o755)) })
	diagnose := func(dir string) string {
		defer dropRoot()()
		found, err := doctor.DiagnoseData(dir, func(int64, int64) {})
		if err != nil {
			return "error: " + err.Error()
		}
		var text strings.Builder
		for _, one := range found {
			fmt.Fprintln(&text, one.Severity, one.Problem)
		}
		return text.String()
	}
	brokers, err := filepath.Glob(filepath.Join(data, "broker-1", "*", "meta.properties"))
	if err != nil || len(brokers) != 1 {
		t.Fatal(brokers, err)
	}
	for _, dir := range []string{filepath.Dir(brokers[0]), filepath.Join(data, "coordinator")} {
		if got := diagnose(dir); got != "" {
			t.Fatalf("with all permissions: %s", got)
		}
		walk(dir, func(path string) {
			must.NoError(t, os.Chmod(path, 0))
			got := diagnose(dir)
			must.NoError(t, os.Chmod(path, 0o755))
			if got != "warning Not everything is checked, because this user may not read "+path+".\n" &&
				!strings.HasPrefix(got, "error: this user may not read "+path) {
				t.Errorf("without access to %s: %s", path, got)
			}
		})
	}
}

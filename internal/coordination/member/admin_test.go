package member

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/coordination/znode"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

func TestAdminServer(t *testing.T) {
	config := Config{DataDir: t.TempDir(), AdminAddr: "127.0.0.1:0", Admin: zkserver.Admin{CommandURL: "/commands", Snapshots: true, Settings: map[string]string{"a": "1", "b": "2"}}}
	c, err := Start(t.Context(), config)
	must.NoError(t, err)
	defer stop(t, c)
	client, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: "memory", Dial: c.Dial})
	must.NoError(t, err)
	defer client.Close()
	private := zkclient.CreateEphemeral(`/a": b`, []byte("hidden"))
	private.ACL = []jute.ACL{{Perms: jute.PermAll, ID: znode.DigestID("owner:secret")}, {Perms: jute.PermAll, ID: jute.ID{Scheme: "ip", ID: "192.0.2.1"}}}
	client.DoAll(t.Context(), []zkclient.Op{private, zkclient.GetData("/", true)})
	get := func(path, auth, host string) (int, string) {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.admin.Addr+path, nil)
		request.Header.Set("Authorization", auth)
		request.Header.Set("X-Forwarded-For", "192.0.2.1") // must not count
		request.Host = host
		response, err := http.DefaultClient.Do(request)
		must.NoError(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		must.NoError(t, err)
		return response.StatusCode, string(body)
	}
	session := fmt.Sprint(int64(client.Session().ID))
	for _, want := range []struct {
		command, auth string
		status        int
		text          string
	}{
		{"", "", 200, `<a href="/commands/monitor">monitor</a>`},
		{"ruok", "", 200, "{\n  \"command\" : \"ruok\",\n  \"error\" : null\n}"},
		{"mntr", "", 200, `"ephemerals_count" : 1,`},
		{"conf", "", 200, `"tick_time" : 2000`},
		{"stat", "", 200, `"server_state" : "standalone"`},
		{"cons", "", 200, `"session_id" : ` + session},
		{"dump", "", 200, `"/a\": b"`},
		{"wchc", "", 200, `"` + session + `" : [`},
		{"wchp", "", 200, `"/" : [`},
		{"wchs", "", 200, `"num_total_watches" : 1`},
		{"leader", "", 200, `"error" : "server is not initialized"`},
		{"other", "", 200, `"error" : "Unknown command: other"`},
		{"icfg", "", 200, `"initial_configuration" : "a=1\nb=2\n"`},
		{"sysp", "", 200, `"zookeeper.b" : "2"`},
		{"lsnp", "", 200, `"timestamp" : -1`},
		{"obsr", "", 200, `"observers" : []`},
		{"orst", "", 200, `"error" : null`},
		{"stmk", "", 200, `requires long traceMask argument"`},
		{"stmk?traceMask=x", "", 200, `argument, got x"`},
		{"stmk?traceMask=7", "", 200, `"tracemask" : 7`},
		{"gtmk", "", 200, `"tracemask" : 7`},
		{"snapshot", "x509", 401, "Not authenticated"},
		{"restore", "", 501, "understudy coordinator restore"},
		{"snapshot", "", 401, "missing"},
		{"snapshot", "super x", 401, "Not authenticated"},
		{"snapshot", "ip", 403, "Not authorized"},
		{"snapshot", "digest owner:guess", 403, "Not authorized"},
		{"snapshot", "digest owner:secret", 200, "hidden"},
	} {
		if status, body := get("/commands/"+want.command, want.auth, ""); status != want.status || !strings.Contains(body, want.text) {
			t.Errorf("%+v: %d %s", want, status, body)
		}
	}
	if status, _ := get("/commands/dump", "", "elsewhere.example"); status != http.StatusForbidden {
		t.Errorf("under another name: %d", status)
	}
	if err := client.Do(t.Context(), zkclient.Backup(0)).Err; !errors.Is(err, jute.NoAuth) {
		t.Errorf("a backup by the client port, without the password: %v", err)
	}
	if err := client.Do(t.Context(), zkclient.Backup(7)).Err; !errors.Is(err, jute.BadArguments) {
		t.Errorf("a piece of no backup: %v", err)
	}

	config.DataDir, config.AdminAddr = t.TempDir(), c.admin.Addr
	second, err := Start(t.Context(), config)
	if err != nil {
		t.Fatalf("with a port that is taken: %v", err)
	}
	stop(t, second)
}

func TestAdminServerWithTLS(t *testing.T) {
	authority, key := testkeys.New(t), filepath.Join(t.TempDir(), "key.pem")
	authority.Issue(key, "server")
	admin := authority.Client("admin")
	for _, unified := range []bool{false, true} {
		c, err := Start(t.Context(), Config{
			DataDir: t.TempDir(), AdminAddr: "127.0.0.1:0", Admin: zkserver.Admin{Snapshots: true}, AdminUnified: unified,
			AdminTLS: &keystore.TLS{Keys: keystore.Files{KeyPath: key, TrustPath: authority.Path}, ClientAuth: tls.RequireAndVerifyClientCert},
		})
		must.NoError(t, err)
		if err := c.AwaitServing(t.Context()); err != nil {
			t.Error(err)
		}
		status := func(scheme, command string, keys *tls.Config) int {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://"+c.admin.Addr+"/"+command, nil)
			request.Header.Set("Authorization", "x509")
			response, err := (&http.Transport{TLSClientConfig: keys, DisableKeepAlives: true}).RoundTrip(request)
			if err != nil {
				return 0
			}
			defer response.Body.Close()
			return response.StatusCode
		}
		certified, anonymous, plain := status("https", "snapshot", admin), status("https", "ruok", &tls.Config{RootCAs: admin.RootCAs}), status("http", "ruok", nil)
		if certified != http.StatusOK || anonymous != 0 || (plain == http.StatusOK) != unified {
			t.Errorf("unified %v: %d with a certificate, %d without one, %d without TLS", unified, certified, anonymous, plain)
		}
		stop(t, c)
	}

	c, err := Start(t.Context(), Config{DataDir: t.TempDir(), AdminAddr: "127.0.0.1:0", AdminTLS: &keystore.TLS{Keys: keystore.Files{KeyPath: key + ".missing"}}})
	if err != nil || c.admin != nil {
		t.Fatalf("without its key, the admin server must stay closed: %v", err)
	}
	stop(t, c)
}

func TestIdleConnectionsKeepNoProbeOut(t *testing.T) {
	c, err := Start(t.Context(), Config{DataDir: t.TempDir(), AdminAddr: "127.0.0.1:0"})
	must.NoError(t, err)
	defer stop(t, c)
	for _, request := range []string{"", "GET /ruok HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
		for i := range adminConnectionsMax + 1 {
			conn, err := net.Dial("tcp", c.admin.Addr)
			must.NoError(t, err)
			defer conn.Close()
			if request == "" {
				continue
			}
			io.WriteString(conn, request)
			if answer, err := io.ReadAll(conn); !strings.HasPrefix(string(answer), "HTTP/1.1 200") {
				t.Fatalf("request %d: %q, %v", i, answer, err)
			}
		}
	}
}

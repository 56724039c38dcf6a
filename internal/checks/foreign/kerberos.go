package foreign

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/platform/port/porttest"
)

// Realm is the Kerberos realm EXAMPLE.COM, with a KDC of its own.
type Realm struct {
	Config string // krb5.conf
	dir    string
}

// NewRealm starts MIT's KDC on a free port until the test ends. Kerberos programs that the test
// starts use the realm.
func NewRealm(t testing.TB) *Realm {
	t.Helper()
	const kdc = "/usr/sbin/krb5kdc" // not on the path of all users
	need(t, "a KDC (Debian's krb5-kdc, krb5-admin-server and krb5-user)", kdc, "/usr/sbin/kadmin.local", "kinit")
	address := porttest.Address(t)
	r := &Realm{dir: t.TempDir()}
	r.Config = harness.WriteFile(t, r.dir, "krb5.conf", fmt.Sprintf(`[libdefaults]
default_realm = EXAMPLE.COM
dns_canonicalize_hostname = false
[realms]
EXAMPLE.COM = {
  kdc = %s
}
`, address))
	profile := harness.WriteFile(t, r.dir, "kdc.conf", fmt.Sprintf(`[realms]
EXAMPLE.COM = {
  database_name = %[1]s/principal
  key_stash_file = %[1]s/stash
  kdc_listen = %[2]s
  kdc_tcp_listen = %[2]s
}
[logging]
kdc = STDERR
`, r.dir, address))
	t.Setenv("KRB5_CONFIG", r.Config)
	t.Setenv("KRB5_KDC_PROFILE", profile)
	t.Setenv("KRB5CCNAME", filepath.Join(r.dir, "tickets"))
	if err := run(r.dir, "/usr/sbin/kdb5_util", "create", "-s", "-P", "secret"); err != nil {
		t.Fatal(err)
	}
	server := exec.Command(kdc, "-n")
	log, err := server.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	lines := bufio.NewScanner(log)
	for !strings.Contains(lines.Text(), "commencing operation") {
		if !lines.Scan() {
			t.Fatal("the KDC did not start")
		}
	}
	go func() { _, _ = io.Copy(io.Discard, log) }() // the KDC must not wait for a reader
	return r
}

// Keytab adds a user or a service, and returns the file with its key.
func (r *Realm) Keytab(t testing.TB, principal string) string {
	t.Helper()
	path := filepath.Join(r.dir, strings.ReplaceAll(principal, "/", "-")+".keytab")
	for _, query := range []string{"addprinc -randkey " + principal, "ktadd -k " + path + " " + principal} {
		if err := run(r.dir, "/usr/sbin/kadmin.local", "-q", query); err != nil {
			t.Fatal(err)
		}
	}
	return path
}

// Module adds a user or a service, and returns what a JAAS file needs for its logins.
func (r *Realm) Module(t testing.TB, principal string) string {
	t.Helper()
	return fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=%q;", r.Keytab(t, principal), principal)
}

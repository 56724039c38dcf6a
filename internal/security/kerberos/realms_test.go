package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

// TestRealms reads files in the forms that distributions and guides have.
func TestRealms(t *testing.T) {
	for name, test := range map[string]struct {
		files map[string]string // DIR is their folder
		want  string            // the default realm, its servers, the encryption types, and the realm of db.example.com
	}{
		"Red Hat": {map[string]string{
			"krb5.conf": "# To opt out of the system crypto-policies, remove the symlink\nincludedir DIR/krb5.conf.d/\nincludedir DIR/removed\n\n" +
				"[logging]\n    default = FILE:/var/log/krb5libs.log\n\n[libdefaults]\n    dns_lookup_realm = false\n    ticket_lifetime = 24h\n    renew_lifetime = 7d\n" +
				"    forwardable = true\n    rdns = false\n    pkinit_anchors = FILE:/etc/pki/tls/certs/ca-bundle.crt\n    spake_preauth_groups = edwards25519\n" +
				"    dns_canonicalize_hostname = fallback\n    qualify_shortname = \"\"\n#    default_realm = OTHER\n    default_realm = EXAMPLE.COM\n" +
				"    default_ccache_name = KEYRING:persistent:%{uid}\n\n[realms]\n EXAMPLE.COM = {\n     kdc = kerberos.example.com\n     admin_server = kerberos.example.com\n }\n\n" +
				"[domain_realm]\n .example.com = EXAMPLE.COM\n example.com = EXAMPLE.COM\n",
			"krb5.conf.d/crypto-policies":  "[libdefaults]\npermitted_enctypes = aes256-cts-hmac-sha384-192 aes128-cts-hmac-sha256-128 aes256-cts-hmac-sha1-96 camellia256-cts-cmac\n",
			"krb5.conf.d/localauth_plugin": "[plugins]\n localauth = {\n  module = sssd:/usr/lib64/sssd/modules/sssd_krb5_localauth_plugin.so\n }\n",
			"krb5.conf.d/krb5.rpmsave":     "this is not read",
			"krb5.conf.d/.hidden.conf":     "neither is this",
		}, "EXAMPLE.COM [kerberos.example.com:88] [20 19 18] EXAMPLE.COM"},
		"Debian": {map[string]string{
			"krb5.conf": "[libdefaults]\n\tdefault_realm = EXAMPLE.COM\n\n# The following krb5.conf variables are only for MIT Kerberos.\n\tkdc_timesync = 1\n\tccache_type = 4\n\tforwardable = true\n" +
				"\tproxiable = true\n        rdns = false\n\n\tfcc-mit-ticketflags = true\n\n[realms]\n\tATHENA.MIT.EDU = {\n\t\tkdc = kerberos.mit.edu\n\t\tdefault_domain = mit.edu\n\t}\n" +
				"\tEXAMPLE.COM = {\n\t\tkdc = kdc1.example.com:88\n\t\tkdc = kdc2.example.com\n\t}\n",
		}, "EXAMPLE.COM [kdc1.example.com:88 kdc2.example.com:88] [18 17 20 19 16 23] "},
		"Active Directory": {map[string]string{
			"krb5.conf": "\ufeff[libdefaults]\r\ndefault_realm = AD.EXAMPLE.COM ; the domain\r\ndns_lookup_kdc = true\r\ndefault_tkt_enctypes = aes256-cts, rc4-hmac\r\n" +
				"default_tgs_enctypes = aes256-cts rc4-hmac\r\nudp_preference_limit = 1\r\nclockskew = 300\r\n[realms]\r\nAD.EXAMPLE.COM =\r\n{\r\n\tkdc = dc1.ad.example.com # the first\r\n" +
				"\tauth_to_local_names = {\r\n\t\talice = al\r\n\t\tkdc = no\r\n\t}\r\n\tauth_to_local = RULE:[1:$1@$0](.*@X)s/@.*//\r\n\tkdc = [::1]\r\n}\r\n[domain_realm]\r\n.Example.com = AD.EXAMPLE.COM\r\n" +
				"[appdefaults]\r\npam = {\r\n debug = false\r\n }\r\n",
		}, "AD.EXAMPLE.COM [dc1.ad.example.com:88 [::1]:88] [18 23] AD.EXAMPLE.COM"},
		"in other files": {map[string]string{
			"krb5.conf":      "include DIR/realm\n[libdefaults]\npermitted_enctypes = DEFAULT -des3 -rc4 -aes256-sha1\nincludedir DIR/more\n",
			"realm":          "[libdefaults]\ndefault_realm = B\n",
			"more/last.conf": "[libdefaults]\ndefault_realm = A\n[realms]\nB = {\nkdc = a b\n}\nB = {\nkdc = c\n}\n",
		}, "B [a:88 b:88 c:88] [17 20 19] "},
	} {
		path := writeFiles(t, test.files)
		realms, err := readRealms(Config{Path: path})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var servers []string
		for _, realm := range realms.Realms {
			if realm.Realm == realms.LibDefaults.DefaultRealm {
				servers = append(servers, realm.KDC...)
			}
		}
		got := fmt.Sprintf("%s %s %v %s", realms.LibDefaults.DefaultRealm, servers, realms.LibDefaults.DefaultTktEnctypeIDs, realms.ResolveRealm("db.example.com"))
		if got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}

func TestRealmOfJavaOptions(t *testing.T) {
	other := writeFiles(t, map[string]string{"krb5.conf": "[libdefaults]\ndefault_realm = B\n[realms]\nA = {\nkdc = c\n}\n"})
	for _, path := range []string{other, other + ".missing"} {
		realms, err := readRealms(Config{Path: path, Realm: "A", KDCs: "a:b"})
		must.NoError(t, err)
		if got := fmt.Sprint(realms.LibDefaults.DefaultRealm, realms.Realms[0].KDC); got != "A[a:88 b:88]" {
			t.Errorf("%s: %s", path, got)
		}
	}
}

func TestFullName(t *testing.T) {
	for host, want := range map[string]string{"b1": "b1.example.com", "10.0.0.1": "b1.example.com", "b": "b", "alias.example.com": "alias.example.com"} {
		if got := fullName(host, "b1.example.com"); got != want {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
	}
}

func TestDamagedRealms(t *testing.T) {
	for content, want := range map[string]string{
		"[realms]\nA = {\nkdc = a\n":                     "a } is missing at the end",
		"[realms]\nA = {\n[libdefaults]\n":               "krb5.conf, line 3: a } is missing before this section",
		"[realms]\n}\n":                                  "line 2: there is no { for this }",
		"[realms]\nA = { kdc = a }\n":                    "line 2: a line has to end after {",
		"default_realm = A\n":                            "line 1: it is not of the form name = value in a [section]",
		"[libdefaults]\ndefault_realm\n":                 "line 2: it is not of the form",
		"include DIR/krb5.conf\n":                        "files include each other",
		"include DIR/missing\n":                          "missing: no such file",
		"[libdefaults]\npermitted_enctypes = des\n":      "permitted_enctypes: none of the encryption types is supported",
		"[realms]\nA = {\nkdc = https://a/KdcProxy\n}\n": "realm A: kdc https://a/KdcProxy: only host and port are supported",
		"[libdefaults]\nclockskew = soon\n":              "clockskew = soon",
	} {
		if _, err := readRealms(Config{Path: writeFiles(t, map[string]string{"krb5.conf": content})}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", content, err, want)
		}
	}
}

// writeFiles writes files to a new folder, and returns the path of krb5.conf there.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(content, "DIR", dir)), 0o600))
	}
	return filepath.Join(dir, "krb5.conf")
}

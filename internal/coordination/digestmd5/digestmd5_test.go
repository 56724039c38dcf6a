package digestmd5

import (
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

// TestExample computes the answers of RFC 2831, section 4.
func TestExample(t *testing.T) {
	got := answerOf(map[string]string{
		"username": "chris", "realm": "elwood.innosoft.com", "nonce": "OA6MG9tEQGm2hh", "nc": "00000001", "cnonce": "OA6MHXh6VqTrRk",
		"digest-uri": "imap/elwood.innosoft.com",
	}, "secret")
	if want := (answer{"d388dad90d4bbd760a152321f2143af7", "ea40f60335c427b5527b84dbabcdfffd"}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestLogin(t *testing.T) {
	passwords := map[string]string{"alice": "secret", "jürgen": "größe", `a"b\`: "日本", "empty": ""}
	for _, test := range []struct {
		user, password string
		valid          bool
	}{
		{"alice", "secret", true}, {"jürgen", "größe", true}, {`a"b\`, "日本", true}, {"empty", "", false},
		{"alice", "Secret", false}, {"alice", "", false}, {"bob", "", false}, {"", "", false},
	} {
		server := NewServer(passwords)
		challenge, _, err := server.Next(nil)
		must.NoError(t, err)
		response, last, err := Respond(challenge, test.user, test.password)
		must.NoError(t, err)
		answer, user, err := server.Next(response)
		if test.valid != (err == nil) || test.valid && (user != test.user || string(answer) != last) {
			t.Errorf("%+v: %q, user %q, %v", test, answer, user, err)
		}
		if _, _, err := server.Next(response); err == nil {
			t.Error("a second login on the same connection succeeds")
		}
	}
}

// TestForgery changes one thing of a right response.
func TestForgery(t *testing.T) {
	for _, change := range [][2]string{
		{"username=\"alice\"", "username=\"bob\""}, {"nc=00000001", "nc=00000002"}, {"cnonce=", "other="}, {"qop=auth", "qop=auth-conf"},
		{"digest-uri=\"zookeeper/", "digest-uri=\"imap/"}, {",nonce=\"", ",nonce=\"x"}, {"realm=", "realm=x,realm="}, {"qop=auth", "authzid=bob"},
		{"response=", "response=\""}, {"charset", strings.Repeat("x", tokenBytesMax)}, {"realm=\"zk", "realm=\"ZK"},
	} {
		server := NewServer(map[string]string{"alice": "secret", "bob": "secret"})
		challenge, _, _ := server.Next(nil)
		response, _, _ := Respond(challenge, "alice", "secret")
		forged := strings.Replace(string(response), change[0], change[1], 1)
		if forged == string(response) {
			t.Fatalf("%s does not have %s", response, change[0])
		}
		if _, user, err := server.Next([]byte(forged)); err == nil {
			t.Errorf("%v logs in as %s", change, user)
		}
	}
}

// FuzzServer: no token logs in without the password, nor does a replayed one.
func FuzzServer(f *testing.F) {
	challenge, _, _ := NewServer(nil).Next(nil)
	response, _, _ := Respond(challenge, "alice", "secret")
	f.Add(response)
	f.Add([]byte(`username="alice\`))
	f.Fuzz(func(t *testing.T, token []byte) {
		server := NewServer(map[string]string{"alice": "secret", "": ""})
		if _, _, err := server.Next(token); err != nil {
			t.Fatal(err)
		}
		if _, user, err := server.Next(token); err == nil {
			t.Fatalf("%q logs in as %q", token, user)
		}
		_, _, _ = Respond(token, "alice", "secret")
	})
}

// TestOtherIdentity: a client can ask to act as another user. It is served as the one whose password
// it has.
func TestOtherIdentity(t *testing.T) {
	server := NewServer(map[string]string{"alice": "secret", "admin": "other"})
	challenge, _, _ := server.Next(nil)
	response, _, _ := Respond(challenge, "alice", "secret")
	fields, err := parse(string(response))
	must.NoError(t, err)
	fields["authzid"] = "admin"
	response = []byte(strings.Replace(string(response), fields["response"], answerOf(fields, "secret").response+",authzid=\"admin\"", 1))
	if _, user, err := server.Next(response); user != "alice" || err != nil {
		t.Errorf("logged in as %q, %v", user, err)
	}
}

package authentication

import "testing"

// The first examples are those of Kafka's documentation. interop/names compares more with its class.
func TestPrincipalRules(t *testing.T) {
	const subject = "CN=serviceUser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown"
	for _, test := range []struct{ rules, subject, name string }{
		{"", subject, subject},
		{"DEFAULT", subject, subject},
		{"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", subject, "serviceUser"},
		{"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,DEFAULT", "CN=other", "CN=other"},
		{"RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L", subject, "serviceuser"},
		{"RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/U , DEFAULT", subject, "SERVICEUSER@SERVICEUSERS"},
		{"RULE:^CN=x$/y/", subject, ""},
		{`RULE:^CN=(\w+),OU=(\w+).*$/$2\/$1/`, subject, "ServiceUsers/serviceUser"},
		{`RULE:^CN=(?!service)(.*)$/$1/,RULE:^CN=(\w+).*$/other-$1/`, subject, "other-serviceUser"},
		{`RULE:^CN=(?<who>\w+),OU=(\w+).*$/${who}+$2+$1/`, subject, "serviceUser+ServiceUsers+serviceUser"},
		{`RULE:^CN=(\w+).*$/$12$5/`, subject, "serviceUser2$5"},
		{`RULE:^CN=(\p{Lower}+)([\p{Alnum}.]*),.*$/$2$1/`, subject, "Userservice"},
		{`RULE:(.*)/<$1>/`, "CN=a", "<CN=a><>"}, // the end matches, too
	} {
		rules, err := ParsePrincipalRules(test.rules)
		if err != nil {
			t.Errorf("%s: %v", test.rules, err)
			continue
		}
		if name, err := rules.Apply(test.subject); name != test.name || (err != nil) != (name == "") {
			t.Errorf("%s: %q, %v; want %q", test.rules, name, err, test.name)
		}
	}
	for _, wrong := range []string{"RULE:a", "default", "RULE:(/x/", "DEFAULT,RULE"} {
		if _, err := ParsePrincipalRules(wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

package cli

import (
	"bytes"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/tools/cli/tools"
)

func TestRemovalOfACLsNeedsAnAnswerToEachQuestion(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 1, map[string]string{
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS",
	})
	const entries = " --topic a --topic b --allow-principal User:x"
	for _, c := range []struct {
		answers      string
		status, left int
		output       string
	}{
		{"", 1, 2, "give --force"},
		{"y\n", 1, 1, "changed the ACLs of"},
		{"y\ny\n", 0, 0, ""},
		{"n\ny", 0, 1, ""},
		{"n\nn\n", 0, 2, ""},
		{"yes\ny\n", 0, 1, `WARN: the answer "yes" is not y`},
	} {
		s.expect("kafka-acls --add"+entries, "ok$")
		var out bytes.Buffer
		args := strings.Fields("--remove --bootstrap-server " + s.Kafka()[0] + entries)
		status := tools.Find("kafka-acls").Run(t.Context(), args, tools.Terminal{In: strings.NewReader(c.answers), Out: &out, Err: &out})
		left := strings.Count(s.run(t.Context(), "kafka-acls --list"), "User:x")
		if status != c.status || left != c.left || !strings.Contains(out.String(), c.output) {
			t.Errorf("answers %q: got status %d, %d entries left, and:\n%s\nwant %d, %d and %q", c.answers, status, left, &out, c.status, c.left, c.output)
		}
	}
}

func TestIdempotentProducerOfPrefixedTopics(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	const role = " --producer --idempotent --topic a --resource-pattern-type prefixed --allow-principal User:x"
	s.expect("kafka-acls --add"+role, "IDEMPOTENT_WRITE")
	s.await("kafka-acls --list --cluster", "IDEMPOTENT_WRITE")
	s.expect("kafka-acls --remove --force"+role, "ok$")
	s.await("kafka-acls --list", "^ok$")
}

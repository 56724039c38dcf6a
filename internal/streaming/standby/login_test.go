package standby

import (
	"strings"
	"testing"
)

func TestAdviceGrantsOnlyWhatIsRefused(t *testing.T) {
	for want, denied := range map[string][]string{
		`--topic '*'`:                        {"payroll", anyName},
		`--topic 'payroll' --topic 'a'\''b'`: {"payroll", "a'b"},
		`--topic 'payroll' && ` + grant + `Read --resource-pattern-type prefixed --topic 'hr.'`: {"hr." + anyName, "payroll"},
	} {
		if _, got, _ := strings.Cut(needs("Read", "topic", denied), grant+"Read "); got != want {
			t.Errorf("for %v: %s", denied, got)
		}
	}
}

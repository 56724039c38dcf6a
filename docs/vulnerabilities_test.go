package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// testsOfVulnerabilities has the test for each vulnerability in SECURITY.md.
var testsOfVulnerabilities = map[string]string{
	"CVE-2022-34917":  "streaming/wire.TestLogins",
	"CVE-2023-34455":  "streaming/record.TestSmallBatchesTakeLittleMemory",
	"CVE-2024-56128":  "streaming/broker.TestMalformedLogins",
	"CVE-2025-27818":  "streaming/broker.TestSecretsOfClients",
	"CVE-2025-27819":  "streaming/broker.TestSecretsOfClients",
	"CVE-2026-33558":  "streaming/broker.TestSecretsOfClients",
	"CVE-2026-110952": "security/authentication.TestUnboundTokens",
	"CVE-2026-111073": "streaming/broker.TestMetricsOfClientsAreNotTaken",
	"CVE-2026-111108": "streaming/wire.TestTooManyElements",
	"CVE-2026-111115": "streaming/wire.TestTaggedFieldsTakeNoMemory",
	"CVE-2026-112375": "streaming/broker.TestValuesOfClientsAreNotLookedUp",
	"CVE-2026-114349": "streaming/record.TestSmallBatchesTakeLittleMemory",

	"CVE-2017-5637":   "coordination/zkserver.TestWords",
	"CVE-2018-8012":   "coordination/ensemble.TestTLSBetweenMembers",
	"CVE-2019-0201":   "coordination/znode.TestReads",
	"CVE-2023-44981":  "coordination/ensemble.TestTLSBetweenMembers",
	"CVE-2024-23944":  "coordination/zkserver.TestWatchesHideWhatIsForbidden",
	"CVE-2024-51504":  "coordination/member.TestAdminServer",
	"CVE-2025-58457":  "coordination/member.TestAdminServer",
	"CVE-2026-24281":  "security/keystore.TestVerifyHost",
	"CVE-2026-59739":  "coordination/zkserver.TestMissedEventsHideWhatIsForbidden",
	"CVE-2026-59969":  "coordination/ensemble.TestTLSBetweenMembers",
	"CVE-2026-79993":  "coordination/zkserver.TestUnknownAndInternalOpsAreRefused",
	"CVE-2026-84439":  "coordination/zkserver.TestForgedLog",
	"CVE-2026-84501":  "coordination/zkserver.TestForgedLog",
	"CVE-2026-100235": "coordination/zkserver.TestRevokedPermissionsEndImmediately",
	"CVE-2026-100252": "coordination/digestmd5.TestOtherIdentity",
	"CVE-2026-100300": "coordination/znode.TestQuotaStats",
	"CVE-2026-100302": "coordination/zkserver.TestLimits",
	"CVE-2026-115448": "coordination/znode.TestDeepTree",
}

func TestEveryVulnerabilityIsTested(t *testing.T) {
	page, err := os.ReadFile("../SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (CVE-\d+-\d+) \|`).FindAllStringSubmatch(string(page), -1)
	if len(rows) != len(testsOfVulnerabilities) {
		t.Errorf("SECURITY.md has %d vulnerabilities, and testsOfVulnerabilities %d", len(rows), len(testsOfVulnerabilities))
	}
	for _, row := range rows {
		if folder, name, _ := strings.Cut(testsOfVulnerabilities[row[1]], "."); !hasTest(t, folder, name) {
			t.Errorf("%s has no test: write one, and name it in testsOfVulnerabilities", row[1])
		}
	}
}

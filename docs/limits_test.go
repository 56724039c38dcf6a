package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// untested limits would need gigabytes of data.
const untested = "-"

// testsOfLimits has the test that exceeds each limit of limits.md, by the row's first cell.
var testsOfLimits = map[string]string{
	"coordinator: frame, and with it the data of a znode":                           "coordination/zkserver.TestLimits",
	"coordinator: first frame of a connection":                                      "coordination/zkserver.TestLimits",
	"coordinator: frames before required authentication":                            "coordination/zkserver.TestRequired",
	"coordinator: TLS handshake":                                                    "coordination/gate.TestHandshakeTimeout",
	"coordinator: TLS handshakes that use a processor":                              "security/keystore.TestHandshakesLeaveProcessors",
	"coordinator: connections from one address":                                     "coordination/zkserver.TestLimits",
	"coordinator: connections in total":                                             "coordination/zkserver.TestLimits",
	"coordinator: connections between coordinators that have not said who they are": "coordination/ensemble.TestSilentConnectionsMakeRoom",
	"coordinator: connections to the admin server":                                  "coordination/member.TestIdleConnectionsKeepNoProbeOut",
	"coordinator: time without a session":                                           "coordination/zkserver.TestConnectionWithoutASessionIsClosed",
	"coordinator: handshake without a leader":                                       "coordination/zkserver.TestHandshakeWithoutALeader",
	"coordinator: new sessions in progress, except those of our brokers":            "coordination/zkserver.TestOnlyNewClientsWaitForASlowLog",
	"coordinator: length of a session":                                              "coordination/zkserver.TestHandshakeClampsTheTimeout",
	"coordinator: sessions of the ensemble":                                         "coordination/zkserver.TestLimits",
	"coordinator: local sessions of a member":                                       "coordination/zkserver.TestLocalSessionsAreLimited",
	"coordinator: identities of a connection (`addauth`)":                           "coordination/zkserver.TestLimits",
	"coordinator: ACL entries of a znode":                                           "coordination/zkserver.TestLimits",
	"coordinator: ACLs of one request":                                              "coordination/zkserver.TestLimits",
	"coordinator: path of a new znode":                                              "coordination/zkserver.TestLimits",
	"coordinator: depth of the tree":                                                "coordination/zkserver.TestLimits",
	"coordinator: watches of a connection":                                          "coordination/zkserver.TestLimits",
	"coordinator: reply to a multiRead":                                             "coordination/zkserver.TestLimits",
	"coordinator: unfinished requests of a connection":                              "coordination/zkserver.TestLimits",
	"coordinator: replies that a client does not read":                              "coordination/zkserver.TestLimits",
	"coordinator: watch events that a client does not read":                         "coordination/zkserver.TestWatcherThatDoesNotReadIsClosed",
	"coordinator: unfinished requests of all clients":                               "coordination/zkserver.TestLimits",
	"coordinator: writes of all clients in progress":                                "coordination/ensemble.TestSubmitWaitsForRoom",

	"broker: Metadata requests that wait for a new leader":       "streaming/broker/api.TestMetadataWaitsForTheNextLeader",
	"broker: bytes of a request":                                 "streaming/broker.TestLimits",
	"broker: bytes of a request before the client has logged in": "streaming/broker.TestSASL",
	"broker: such requests above 16 KiB, in progress":            "streaming/wire.TestLogins",
	"broker: time until the client has logged in":                "streaming/wire.TestLogins",
	"broker: TLS handshake":                                      "security/authentication.TestHandshakeTimeout",
	"broker: TLS handshakes that use a processor":                "security/keystore.TestHandshakesLeaveProcessors",
	"broker: elements of an array":                               "streaming/broker.TestLimits",
	"broker: elements of all arrays of a request":                "streaming/wire.TestTooManyElements",
	"broker: connections":                                        "streaming/broker.TestDynamicSettingsTakeEffect",
	"broker: connections from one address":                       "streaming/broker.TestLimits",
	"broker: connections per second":                             "streaming/wire.TestConnectionsAreMadeNoFaster",
	"broker: connections per second from one address":            "streaming/wire.TestConnectionsAreMadeNoFaster",
	"broker: bytes, request time and new partitions of a client": "streaming/broker.TestClientsAreThrottled",
	"broker: memory for measuring clients with a quota":          "streaming/quota.TestMetersAreForgotten",
	"broker: idle time of a connection":                          "streaming/wire.TestIdleConnectionIsClosed",
	"broker: requests in flight on a connection":                 "streaming/wire.TestInFlightIsBounded",
	"broker: memory of a connection":                             "streaming/wire.TestUnreadAnswersAreBounded",
	"broker: memory of all connections":                          "streaming/wire.TestSlowClientsMakeRoom",
	"broker: bytes of a batch":                                   "streaming/broker.TestLimits",
	"broker: bytes of a damaged compacted log that is repaired":  untested,
	"broker: bytes of a decompressed batch":                      "streaming/record.FuzzDecompress",
	"broker: bytes of a batch in the format of an old client":    "streaming/messageset.TestLeftOut",
	"broker: bytes of a fetch answer":                            "streaming/broker.TestLimits",
	"broker: files in fetch answers":                             "streaming/commitlog.TestAResponseLeavesDescriptors",
	"broker: uncached reads in a log directory":                  "streaming/replication.TestColdReadsWaitInLine",
	"broker: fetch sessions":                                     "streaming/broker.TestLimits",
	"broker: partitions in fetch sessions":                       "streaming/broker.TestLimits",
	"broker: members of a group":                                 "streaming/broker.TestLimits",
	"broker: bytes of a member's metadata":                       "streaming/broker.TestLimits",
	"broker: names of a member of the consumer protocol":         "streaming/broker.TestLimits",
	"broker: partitions that such a member reports":              "streaming/broker.TestLimits",
	"broker: size of a regular expression":                       "streaming/broker.TestLimits",
	"broker: session timeout of a member":                        "streaming/broker.TestLimits",
	"broker: timeout of a transaction":                           "streaming/broker.TestLimits",
	"broker: metadata of a committed offset":                     "streaming/broker.TestLimits",
	"broker: partitions created by one request":                  "streaming/broker.TestLimitsOfTopics",
	"broker: znode and configuration of a topic":                 "streaming/broker.TestLimitsOfTopics",
	"broker: requests that create partitions at once":            "streaming/broker.TestLimitsOfTopics",
	"broker: dynamic change of a thread count":                   "process/config.TestCheckDynamic",
	"broker: length of a topic's name":                           "streaming/broker.TestLimits",
	"broker: events in the [election journal](explain.md)":       "streaming/journal.TestWavesAreBounded",
	"broker: repeated entries of a request":                      "streaming/broker.TestLimits",
	"broker: connections to an HTTP port":                        "process/web.TestIdleConnectionsMakeRoom",
	"broker: a decoded batch in commands":                        "tools/admin.TestCrowdedBatches",
	"broker: a decoded batch in the console":                     "tools/admin.TestCrowdedBatches",
	"broker: connections, by file descriptors":                   "platform/descriptors.TestConnectionsLeaveRoomForFiles",
}

// TestEveryLimitIsTested checks that each row of limits.md has a test, and that the test exists.
func TestEveryLimitIsTested(t *testing.T) {
	page, err := os.ReadFile("limits.md")
	if err != nil {
		t.Fatal(err)
	}
	server, rows := "", map[string]bool{}
	for line := range strings.Lines(string(page)) {
		if title, found := strings.CutPrefix(line, "## "); found {
			server = strings.ToLower(strings.TrimSpace(title))
		}
		cells := strings.Split(line, " | ")
		limit, found := strings.CutPrefix(cells[0], "| ")
		if !found || limit == "limit" || strings.HasPrefix(limit, "---") {
			continue
		}
		row := server + ": " + limit
		rows[row] = true
		folder, name, _ := strings.Cut(testsOfLimits[row], ".")
		if testsOfLimits[row] != untested && !hasTest(t, folder, name) {
			t.Errorf("%s has no test: write one that exceeds the limit, and name it in testsOfLimits", row)
		}
	}
	for row := range testsOfLimits {
		if !rows[row] {
			t.Errorf("limits.md has no row for %s", row)
		}
	}
}

func hasTest(t *testing.T, folder, name string) bool {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("..", "internal", filepath.FromSlash(folder), "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	if name == "" {
		return false
	}
	declaration := regexp.MustCompile(`(?m)^func ` + name + `\(`)
	for _, path := range paths {
		if content, err := os.ReadFile(path); err == nil && declaration.Match(content) {
			return true
		}
	}
	return false
}

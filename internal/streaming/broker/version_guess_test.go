package broker

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/must"
)

// Tools guess a broker's version from its list of APIs, and some compare the whole list.
func TestToolsGuessOurVersion(t *testing.T) {
	t.Parallel()
	// Kafka 3.9.2's newest versions in ZooKeeper mode, by key; -1: not served.
	kafka39 := []int16{
		11, 17, 9, 12, 7, 4, 8, 3, 9, 9, 6, 9, 4, 5, 5, 5, 5, 1, 4, 7, 6, 2, 5, 4, 5, 4, 4, 1, 4, 3, 3, 3, 4, 2, 2,
		4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, -1, -1, -1, -1, 3, 1, 0, -1, 1, 0, -1, -1, -1, 0, 1, 0, 0, 0,
	}
	for _, hide := range []string{"false", "true"} {
		c := newTestCluster(t, 1, map[string]string{"understudy.hide.kafka4": hide})
		request := &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
		response, err := request.RequestWith(t.Context(), c.client())
		must.NoError(t, err)
		versions := kversion.FromApiVersionsResponse(response)
		for key, want := range kafka39 {
			got, offered := versions.LookupMaxKeyVersion(int16(key))
			if offered != (want >= 0) || offered && (got < want || hide == "true" && got > want) {
				t.Errorf("hidden %s: %s up to version %d (%v), want %d", hide, kmsg.NameForKey(int16(key)), got, offered, want)
			}
		}
		if guess := versions.VersionGuess(); !strings.Contains(guess, "v3.9") && !strings.Contains(guess, "v4") {
			t.Errorf("hidden %s: franz-go takes it for %s", hide, guess)
		}
		if hide == "true" && len(response.FinalizedFeatures) > 0 {
			t.Errorf("features %v", response.FinalizedFeatures)
		}
	}
}

package broker

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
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

// Java's clients 2.7 to 3.7 ask with version 3, and fail at a feature whose lowest level is 0. Producers choose their
// protocol by the finalized level, which both versions must have.
func TestFeaturesSuitTheVersionOfTheRequest(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	for version, supported := range map[int16]int{3: 0, 4: 1} {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(int16(kmsg.ApiVersions), version)
		request := &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
		client := c.client(kgo.MaxVersions(versions))
		var response *kmsg.ApiVersionsResponse
		c.until("the broker knows the cluster's features", func() bool {
			var err error
			response, err = request.RequestWith(t.Context(), client)
			must.NoError(t, err)
			return response.FinalizedFeaturesEpoch >= 0
		})
		if response.Version != version || len(response.SupportedFeatures) != supported {
			t.Errorf("version %d: version %d supports %+v", version, response.Version, response.SupportedFeatures)
		}
		if got := response.FinalizedFeatures; len(got) != 1 || got[0].Name != "transaction.version" ||
			got[0].MinVersionLevel != 2 || got[0].MaxVersionLevel != 2 {
			t.Errorf("version %d: finalized %+v", version, got)
		}
	}
}

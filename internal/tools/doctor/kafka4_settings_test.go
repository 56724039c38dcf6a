package doctor

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/admin"
)

// Each value is in a broker's file, where a valid dynamic one hides it.
func TestValuesThatKafka4Refuses(t *testing.T) {
	for line, refused := range map[string]bool{
		"log.segment.bytes=1048575": true, "log.segment.bytes=1048576": false, "num.replica.fetchers=0": true,
		"log.dirs=/a, ": true, "log.dirs=/a, /b": false, "advertised.listeners=": true, "metric.reporters=": false,
	} {
		key, value, _ := strings.Cut(line, "=")
		s := &admin.ClusterState{Settings: map[int32]map[string]kadm.Config{1: {key: {
			Value: new("2000000"), Source: kmsg.ConfigSourceDynamicBrokerConfig,
			Synonyms: []kadm.ConfigSynonym{{Key: key, Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig}},
		}}}}
		if found := (settingUsers{brokers: brokersWithObstacles(s)}).findings(); len(found) > 0 != refused {
			t.Errorf("%s: %v", line, found)
		}
	}
}

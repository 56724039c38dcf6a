package doctor

import (
	"strings"
	"testing"

	"understudy/internal/streaming/journal"
)

func TestDoctorNamesALinkThatDropsPackets(t *testing.T) {
	silences := []journal.Silence{{Witness: 1, Broker: 2}, {Witness: 1, Broker: 4}, {Witness: 4, Broker: 3}, {Witness: 3, Broker: 3}, {Witness: 1, Broker: 9}}
	found := CheckLinks([]int32{1, 2, 3, 4}, journal.Verdict{{Broker: 4}}, nil, silences)
	if len(found) != 1 || !strings.HasPrefix(found[0].Problem, "Broker 1 has got no answer from broker 2") {
		t.Errorf("%+v", found)
	}
}

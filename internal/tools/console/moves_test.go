package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/admin"
)

// A move to a broker that has a replica and is down cannot end.
func TestOverviewShowsMoves(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s := newStage(t, 3, nil)
	s.topic("plays", []int32{1, 3})
	s.write(&kgo.Record{Topic: "plays"})
	_, err := s.Provoke(t.Context(), understudy.Fault{Kind: understudy.Kill, Broker: 3})
	must(t, err)
	r := s.reader(Config{})
	r.Sees("/", "not running").Lacks("Reassigning")
	failed, err := admin.Move(t.Context(), &admin.Client{Client: s.admin, Requests: s.client}, admin.Assignment{{Topic: "plays"}: {2, 3}})
	if err != nil || len(failed) > 0 {
		t.Fatal(err, failed)
	}
	r.Sees("/", "Reassigning: 1 partition", "plays-0 3 1 2 3 "+bytesText(68)+" of "+bytesText(68))
}

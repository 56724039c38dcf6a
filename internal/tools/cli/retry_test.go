package cli

import (
	"testing"

	"understudy"
	"understudy/internal/checks/longtest"
)

func TestToolsRetryTransientFailures(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 9, []int32{1}, []int32{1})
	s.await("group reset g --topic a --to 1", "ok$")
	const groups = "kafka-consumer-groups --group g "
	const shift = groups + "--reset-offsets --execute --topic a:0 --shift-by 1"
	for _, c := range []struct{ request, err, line, want string }{
		{"FindCoordinator", "COORDINATOR_NOT_AVAILABLE", shift, " g a 0 2 "},
		{"ListOffsets", "LEADER_NOT_AVAILABLE", shift, " g a 0 3 "},
		{"ListOffsets", "OFFSET_NOT_AVAILABLE", groups + "--reset-offsets --execute --from-file " + s.file("a,0,4"), " g a 0 4 "},
		{"OffsetDelete", "NOT_COORDINATOR", groups + "--delete-offsets --topic a:1", " a 1 Successful "},
		{"FindCoordinator", "COORDINATOR_NOT_AVAILABLE", groups + "--delete", "was successful"},
	} {
		s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: c.request, Error: c.err})
		s.expect(c.line, c.want)
	}

	// The partition whose first commit succeeds is not shifted twice.
	s.expect("group reset g --topic a --to 1", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "OffsetCommit", Topic: "a", Partition: 1, Error: "REQUEST_TIMED_OUT"})
	s.expect(shift+" --topic a:1", "NEW-OFFSET")
	s.expect("group show g", " a 0 2 9 7 - a 1 2 9 7 ")

	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "DeleteRecords", Topic: "a", Partition: 1, Error: "LEADER_NOT_AVAILABLE"})
	s.expect("kafka-delete-records --offset-json-file "+s.file(`{"partitions":[{"topic":"a","partition":0,"offset":99},
		{"topic":"a","partition":1,"offset":3},{"topic":"missing","partition":0,"offset":3}]}`), "a-1 low_watermark: 3 ")

	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "ListOffsets", Error: "LEADER_NOT_AVAILABLE", Count: 1000})
	s.expect(shift+" --timeout 400", "^Error: ")
}

package wire

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyConsumersThatOnlyReadAreReaders(t *testing.T) {
	consumer, follower, newFollower := kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchRequest()
	follower.ReplicaID, newFollower.ReplicaState.ID = 0, 2
	for name, test := range map[string]struct {
		requests []kmsg.Request
		reader   bool
	}{
		"consumer":         {[]kmsg.Request{new(kmsg.ApiVersionsRequest), consumer, new(kmsg.MetadataRequest)}, true},
		"idle producer":    {[]kmsg.Request{new(kmsg.ApiVersionsRequest), new(kmsg.MetadataRequest)}, false},
		"also produces":    {[]kmsg.Request{new(kmsg.ProduceRequest), consumer}, false},
		"also commits":     {[]kmsg.Request{consumer, new(kmsg.OffsetCommitRequest), consumer}, false},
		"follower":         {[]kmsg.Request{follower}, false},
		"follower from 15": {[]kmsg.Request{newFollower}, false},
	} {
		var c conn
		for _, request := range test.requests {
			c.noteUse(request)
		}
		if reader := c.use.Load() == usedForReading; reader != test.reader {
			t.Errorf("%s: reader is %v", name, reader)
		}
	}
}

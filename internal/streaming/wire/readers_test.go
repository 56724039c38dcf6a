package wire

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

func TestAReaderMayWaitOnlyForItsTopics(t *testing.T) {
	fetch := func(topics ...kmsg.FetchRequestTopic) kmsg.Request {
		request := kmsg.NewPtrFetchRequest()
		request.Topics = topics
		return request
	}
	var many []kmsg.FetchRequestTopic
	for i := range interestsMax + 1 {
		many = append(many, kmsg.FetchRequestTopic{Topic: strconv.Itoa(i)})
	}
	other := fetch(kmsg.FetchRequestTopic{Topic: "other"})
	moved := Topics{}
	moved.Add("moved", cluster.TopicID{1})
	for name, test := range map[string]struct {
		requests []kmsg.Request
		want     bool
	}{
		"by name":            {[]kmsg.Request{fetch(kmsg.FetchRequestTopic{Topic: "moved"}), other}, true},
		"by id":              {[]kmsg.Request{fetch(kmsg.FetchRequestTopic{TopicID: [16]byte{1}}), fetch()}, true},
		"another topic":      {[]kmsg.Request{other, new(kmsg.MetadataRequest)}, false},
		"another id":         {[]kmsg.Request{fetch(kmsg.FetchRequestTopic{TopicID: [16]byte{2}})}, false},
		"only asked for":     {[]kmsg.Request{&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("moved")}}}, other}, true},
		"an earlier session": {[]kmsg.Request{fetch()}, true},
		"too many":           {[]kmsg.Request{fetch(many...), other}, true},
	} {
		var c conn
		for _, request := range test.requests {
			c.noteUse(request)
		}
		if got := c.interests.mayInclude(moved); got != test.want || c.interests.mayInclude(Topics{}) {
			t.Errorf("%s: it may wait: %v", name, got)
		}
	}
}

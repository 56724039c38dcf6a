package interbroker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/platform/kafkaversion"
)

// franz-go has its own record of what each release serves.
func TestReleasesAreRecognized(t *testing.T) {
	for want, release := range map[kafkaversion.Version]*kversion.Versions{
		0: kversion.V2_7_0(), 208: kversion.V2_8_0(), 300: kversion.V3_0_0(), 301: kversion.V3_1_0(), 302: kversion.V3_2_0(),
		303: kversion.V3_3_0(), 304: kversion.V3_4_0(), 305: kversion.V3_5_0(), 306: kversion.V3_6_0(), 307: kversion.V3_7_0(),
		308: kversion.V3_8_0(), 309: kversion.V3_9_0(),
	} {
		var answer kmsg.ApiVersionsResponse
		release.EachMaxKeyVersion(func(key, newest int16) {
			answer.ApiKeys = append(answer.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: newest})
		})
		if got := ReleaseOf(&answer); got != want {
			t.Errorf("%s is taken for %s", want, got)
		}
		for _, key := range requests {
			request := key.Request()
			request.SetVersion(request.MaxVersion())
			if got := Limit(want, request); want != 0 && got != Served(&answer, key) {
				t.Errorf("%s gets %s %d, and serves %d", want, key.Name(), got, Served(&answer, key))
			}
		}
	}
}

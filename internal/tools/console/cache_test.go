package console

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/tools/admin"
)

func TestSlowReadingKeepsOnlyTheFirstPageWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 3 * time.Second
		c := cache{common: &commonCache{}, read: func(context.Context, part) (func(*snapshot), error) {
			time.Sleep(slow)
			return func(s *snapshot) { s.groups.silent = append(s.groups.silent, 1) }, nil
		}}
		expect := func(want int, wait time.Duration) {
			t.Helper()
			began := time.Now()
			s := c.get(t.Context(), groupsPart)
			if got, err := len(s.groups.silent), s.errs[groupsPart]; got != want || err != nil || time.Since(began) != wait {
				t.Errorf("%d, %v after %v; want %d after %v", got, err, time.Since(began), want, wait)
			}
		}
		expect(1, slow)
		expect(1, 0)
		time.Sleep(time.Second)
		expect(1, staleWait)
		time.Sleep(slow - staleWait + minTTL/2)
		expect(2, 0)
		c.expire(groupsPart)
		expect(3, slow)
		time.Sleep(staleAfter)
		expect(4, slow)
	})
}

func TestUsersShareOnlyThePartsOfTheEnsemble(t *testing.T) {
	common := &commonCache{}
	alice, bob := cache{common: common}, cache{common: common}
	alice.read = func(context.Context, part) (func(*snapshot), error) {
		return func(s *snapshot) { s.address.Servers, s.mayAlter = "here", true }, nil
	}
	alice.get(t.Context(), addressPart, rightsPart)
	if s := bob.get(t.Context(), addressPart); s.address.Servers != "here" || s.mayAlter || s.errs[rightsPart] == nil {
		t.Errorf("bob has %+v", s)
	}
}

func TestPartsAreDueSoonAfterABrokerHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s snapshot
		expect := func(want time.Duration) {
			t.Helper()
			if got := s.scaled(20_000, partitionTTL); got != want {
				t.Errorf("the ttl is %v, want %v", got, want)
			}
		}
		s.noteRunning([]int32{1, 2})
		expect(time.Minute)
		s.noteRunning([]int32{1})
		expect(time.Minute / speedup)
		time.Sleep(2 * time.Minute)
		expect(time.Minute)
	})
}

func TestFirstPageAfterAPauseShowsNoOldStateOfTheCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow time.Duration
		c := &cache{common: &commonCache{}, read: func(context.Context, part) (func(*snapshot), error) {
			time.Sleep(slow)
			return func(s *snapshot) { s.members = []admin.MemberState{{Serving: true}} }, nil
		}}
		c.get(t.Context(), membersPart)
		slow = admin.BrokerTimeout
		for _, pause := range []time.Duration{staleAfter / 2, staleAfter} {
			time.Sleep(pause)
			if shown := c.get(t.Context(), membersPart).members != nil; shown != (pause < staleAfter) {
				t.Errorf("after %v, the old state is shown: %v", pause, shown)
			}
		}
		time.Sleep(slow)
	})
}

func TestALargeClusterHasTimeForItsExamination(t *testing.T) {
	for partitions, examined := range map[int]bool{10: false, 200_000: true} {
		synctest.Test(t, func(t *testing.T) {
			c := &cache{common: &commonCache{}, read: func(ctx context.Context, _ part) (func(*snapshot), error) {
				select {
				case <-time.After(3 * readTimeout):
				case <-ctx.Done():
				}
				return func(*snapshot) {}, ctx.Err()
			}}
			c.latest.cluster = &clusterView{partitions: partitions}
			<-c.begin(t.Context(), healthPart)[0].reading
			if err := c.get(t.Context()).errs[healthPart]; (err == nil) != examined {
				t.Errorf("%d partitions: %v", partitions, err)
			}
		})
	}
}

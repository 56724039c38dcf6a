package seam

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// TestExplainWithApacheController: Apache's controllers do not record elections. The explain
// command must still show the leaders that they elected, both under them and under our next
// controller.
func TestExplainWithApacheController(t *testing.T) {
	longtest.Require(t)
	s := setUp(t, cast{ensemble: apache, members: 1, brokers: []kind{ours, apache, apache}})
	s.open(t, 1)
	s.create(t, "/brokers/topics/"+topic, assignment(`"0":[2,3,1]`))
	explained := func(server string, texts ...string) {
		t.Helper()
		harness.Until(t, "what explain says", func() error {
			said, err := exec.CommandContext(harness.Limited(t), program, "explain", topic+"-0", "--server", server).CombinedOutput()
			for _, text := range texts {
				if err != nil || !strings.Contains(string(said), text) {
					return errors.New(string(said))
				}
			}
			t.Logf("%s", said)
			return nil
		})
	}
	explained(s.ZooKeeperConnect(), "is led by broker 2")

	harness.Stop(t, s.broker(1))
	s.expectController(t, apache)
	harness.Stop(t, s.broker(2))
	missed := "by now broker 3 leads, and broker 2 no longer; the election was not recorded"
	explained(s.ZooKeeperConnect(), missed)
	explained(s.broker(3).Addr, missed) // explain asks the Apache broker for the ensemble

	s.restart(t, s.broker(1))
	harness.Until(t, "broker 1 in sync", func() error {
		data, _, err := s.zk.Get("/brokers/topics/" + topic + "/partitions/0/state")
		var state struct{ ISR []int }
		if err != nil || json.Unmarshal(data, &state) != nil || !slices.Contains(state.ISR, 1) {
			return fmt.Errorf("%s %w", data, err)
		}
		return nil
	})
	harness.Stop(t, s.broker(3))
	s.expectController(t, ours)
	// Apache's controller elected twice, and only the result is known.
	explained(s.ZooKeeperConnect(), "by now broker 1 leads, and broker 2 no longer; the election was not recorded", "is led by broker 1")
	if exists, _, err := s.zk.Exists("/understudy/elections/1"); err != nil || !exists {
		t.Errorf("our controller has not recorded it: %v", err)
	}
}
